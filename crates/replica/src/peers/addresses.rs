//! The addresses at which a peer may be found.
//!
//! An operator announces a node's new address before the node moves there, and may mistype it. openraft reconnects as
//! soon as that change is proposed. If the earlier addresses were forgotten at that point, the cluster could lose the
//! majority that it needs to commit the change, or to correct it.

/// Maximum number of addresses that are kept for one peer.
const MAX_ADDRESSES: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// The address in the membership.
    announced: String,
    /// The address that responded last, or else the oldest one. It is followed by those that were announced since,
    /// newest first.
    known: Vec<String>,
}

impl Addresses {
    /// Continues from what [`Addresses::known`] returned before a restart.
    pub(super) fn recall(known: Vec<String>) -> Addresses {
        Addresses { announced: String::new(), known }
    }

    pub(super) fn announced(&self) -> &str {
        &self.announced
    }

    pub(super) fn known(&self) -> &[String] {
        &self.known
    }

    /// Returns the address at which the peer was last seen.
    pub(super) fn last_seen(&self) -> &str {
        self.known.first().unwrap_or(&self.announced)
    }

    /// Returns the addresses in the order in which to try them. The announced one comes first, so that it takes over
    /// even if an earlier one keeps working.
    pub(super) fn candidates(&self) -> Vec<String> {
        let earlier = self.known.iter().filter(|address| **address != self.announced);
        std::iter::once(&self.announced).chain(earlier).cloned().collect()
    }

    /// Records the address in the membership.
    pub(super) fn announce(&mut self, address: &str) {
        address.clone_into(&mut self.announced);
        if self.known.first().is_some_and(|first| first == address) {
            return;
        }

        self.known.retain(|known| known != address);
        // The first place is reserved for the address that responded last.
        self.known.insert(self.known.len().min(1), address.to_owned());
        self.known.truncate(MAX_ADDRESSES);
    }

    /// Records that the peer has responded at an address. Once that is the announced one, the others are obsolete.
    pub(super) fn confirm(&mut self, address: &str) {
        if address == self.announced {
            self.known = vec![address.to_owned()];
        } else if let Some(position) = self.known.iter().position(|known| known == address) {
            // Move the address to the front.
            self.known[..=position].rotate_right(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn announced(history: &[&str]) -> Addresses {
        let mut addresses = Addresses::default();
        for address in history {
            addresses.announce(address);
        }
        addresses
    }

    #[test]
    fn earlier_addresses_are_tried_until_the_announced_one_responds() {
        let mut addresses = announced(&["old", "typo", "new"]);
        addresses.confirm("old");
        assert_eq!(addresses.candidates(), ["new", "old", "typo"]);
        assert_eq!(addresses.last_seen(), "old");

        addresses.confirm("new");
        assert_eq!(addresses.candidates(), ["new"]);
        assert_eq!(addresses.last_seen(), "new");
    }

    #[test]
    fn no_number_of_typos_displaces_the_address_that_responded() {
        let mut addresses = announced(&["first", "second", "third"]);
        addresses.confirm("second");
        for typo in 0..100 {
            addresses.announce(&typo.to_string());
        }
        assert_eq!(addresses.candidates()[..3], ["99", "second", "98"]);
        assert_eq!(addresses.candidates().len(), MAX_ADDRESSES);
    }

    #[test]
    fn a_restart_keeps_the_earlier_address() {
        let mut addresses = Addresses::recall(announced(&["old", "new"]).known().to_vec());
        addresses.announce("new");
        assert_eq!(addresses.candidates(), ["new", "old"]);
    }
}
