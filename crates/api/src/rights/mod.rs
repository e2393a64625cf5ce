//! Maps rights to each vendor's permission and role names. A dialect always checks a [`Right`], never a vendor's
//! permission, so a user has the same access in every dialect.

mod elastic;
mod immuta;
mod nuix;
mod redis;
mod splunk;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::name::Set;

/// A product's name for a permission or a role.
#[derive(Debug, Clone, Copy)]
pub struct ProductName {
    /// The vendor's spelling.
    pub name: &'static str,
    /// The corresponding rights. A user needs all of them to have this permission or role.
    pub needs: &'static [Right],
}

/// The permissions and roles of one product.
#[derive(Debug)]
pub struct Vocabulary {
    /// The dialect's name.
    pub dialect: &'static str,
    /// Single privileges: permissions, capabilities, cluster privileges.
    pub privileges: &'static [ProductName],
    /// Roles that come with the product.
    pub roles: &'static [ProductName],
}

/// The permissions and roles of every product.
pub const VOCABULARIES: [&Vocabulary; 5] =
    [&splunk::VOCABULARY, &elastic::VOCABULARY, &redis::VOCABULARY, &immuta::VOCABULARY, &nuix::VOCABULARY];

const fn name(name: &'static str, needs: &'static [Right]) -> ProductName {
    ProductName { name, needs }
}

impl ProductName {
    /// Returns true if `rights` includes every right that this name stands for.
    #[must_use]
    pub fn is_held(&self, rights: &Set<Right>) -> bool {
        self.needs.iter().all(|right| rights.contains(right))
    }
}

/// Returns the names of the permissions or roles that a user with these rights has.
#[must_use]
pub fn names_of(words: &[ProductName], rights: &Set<Right>) -> Vec<&'static str> {
    words.iter().filter(|word| word.is_held(rights)).map(|word| word.name).collect()
}

/// Returns a product's names for what a user with these rights may do.
#[must_use]
pub fn privileges(dialect: &str, rights: &Set<Right>) -> Vec<&'static str> {
    let vocabulary = VOCABULARIES.into_iter().find(|vocabulary| vocabulary.dialect == dialect);
    vocabulary.map_or_default(|vocabulary| names_of(vocabulary.privileges, rights))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_unique_and_needs_a_right() {
        for vocabulary in VOCABULARIES {
            for words in [vocabulary.privileges, vocabulary.roles] {
                for (at, word) in words.iter().enumerate() {
                    assert!(!word.needs.is_empty(), "{}: {} is everybody's", vocabulary.dialect, word.name);
                    assert!(words[at + 1..].iter().all(|other| other.name != word.name), "{} twice", word.name);
                }
            }
        }
    }

    #[test]
    fn vendor_roles_have_their_documented_privileges() {
        let vocabulary =
            |dialect: &str| VOCABULARIES.into_iter().find(|found| found.dialect == dialect).expect("is there");
        let redis = vocabulary("redis");
        for role in redis.roles {
            let rights = role.needs.iter().copied().collect();
            let installs = matches!(role.name, "admin" | "user_manager");
            let held = names_of(redis.privileges, &rights);
            assert!(held.contains(&"view_license"), "as Redis documents it: {}", role.name);
            assert_eq!(held.contains(&"install_new_license"), installs, "{}", role.name);
        }
        let viewer = Set::unit(Right::View);
        assert_eq!(names_of(vocabulary("elastic").privileges, &viewer), ["monitor"]);
        assert_eq!(names_of(vocabulary("immuta").privileges, &viewer), Vec::<&str>::new());
    }
}
