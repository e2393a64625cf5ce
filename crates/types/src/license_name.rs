//! The display name of a license, which all messages and tables use.
//!
//! A label alone does not say what a license is for. Depending on the format, it is a company, a UUID or empty.

/// Number of digits of the id that stand in for a missing label.
const ID_DIGITS: usize = 12;

/// The fields of a license that its display name is made of.
#[derive(Debug, Clone, Copy)]
pub struct LicenseName<'a> {
    /// The id in hexadecimal.
    pub id: &'a str,
    /// The format of the document, such as `redis`.
    pub format: &'a str,
    /// The name that the issuer chose.
    pub label: &'a str,
    /// The kind of license, such as `platinum`.
    pub kind: &'a str,
    /// The series id.
    pub issue: &'a str,
}

impl std::fmt::Display for LicenseName<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let label = self.label.trim();
        let Some(product) = product(self.format) else {
            return if label.is_empty() { write!(f, "{:.ID_DIGITS$}", self.id) } else { f.write_str(label) };
        };

        // If an issuer chooses no label, most formats use the series id instead.
        let has_label = !label.is_empty() && self.label != self.issue;
        match (self.format, has_label) {
            (_, true) if label.contains(product) => f.write_str(label),
            // This label is the name of the cluster or of its owner, and there is only one kind.
            ("redis", true) => write!(f, "{product} for {label}"),
            ("redis", false) => f.write_str(product),
            (_, true) => write!(f, "{product} {label}"),
            (_, false) => write!(f, "{product} {}", self.kind),
        }
    }
}

/// Returns the product that uses a license format, or `None` if the format is not a vendor's.
#[must_use]
pub fn product(format: &str) -> Option<&'static str> {
    match format {
        "splunk" => Some("Splunk"),
        "elastic" => Some("Elasticsearch"),
        "redis" => Some("Redis Enterprise"),
        "immuta" => Some("Immuta"),
        "nuix" => Some("Nuix"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_its_product_once_and_is_never_empty() {
        for (format, label, expected) in [
            ("native", "Acme", "Acme"),
            ("native", " ", "0123456789ab"),
            ("builtin", "Splunk Free", "Splunk Free"),
            ("splunk", "Web logs", "Splunk Web logs"),
            ("splunk", "Splunk Enterprise", "Splunk Enterprise"),
            ("elastic", "series", "Elasticsearch gold"),
            ("redis", "Acme", "Redis Enterprise for Acme"),
            ("redis", "series", "Redis Enterprise"),
            ("nuix", "", "Nuix gold"),
        ] {
            let name = LicenseName { id: "0123456789abcdef", format, label, kind: "gold", issue: "series" };
            assert_eq!(name.to_string(), expected);
        }
    }
}
