//! A vendor's file or response, and which of its licenses can be copied.

use quartermaster_core::domain::license::{Format, MAX_LICENSES};
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::{License, LicenseState, Timestamp};

use super::document::{self, Document};
use super::original::end_ms;
use super::terms::{self, Terms};
use super::{Obstacle, ObstacleKind, Original, foreign};

const FLEXNET: &str = "a license file of FlexNet or RLM cannot be installed or copied";

pub struct Input {
    /// The name for messages.
    pub name: String,
    pub(super) document: Document,
}

/// A license that is not copied.
pub struct Skipped {
    /// The name of the input.
    pub file: String,
    pub name: String,
    pub format: Format,
    pub reason: &'static str,
    /// The time from which it can be copied, if it is only too early.
    pub starts: Option<Timestamp>,
}

impl Input {
    pub fn parse(name: &str, text: &str) -> Result<Input, Obstacle> {
        let document = document::parse(text).map_err(|cause| {
            if foreign::is_flexnet_file(text) {
                Obstacle::new(ObstacleKind::FlexNetFile, format!("{name}: {FLEXNET}"))
            } else {
                Obstacle::new(ObstacleKind::UnknownInput, format!("{name}: {cause}"))
            }
        })?;
        if document.licenses.len() > MAX_LICENSES {
            let message = format!("{name}: more than {MAX_LICENSES} licenses");
            return Err(Obstacle::new(ObstacleKind::InvalidTerms, message));
        }
        Ok(Input { name: name.to_owned(), document })
    }

    pub fn license_count(&self) -> usize {
        self.document.licenses.len()
    }

    /// Returns the licenses that can be copied, and adds the others to `skipped`.
    pub(super) fn originals(
        &self,
        installed: &[License],
        now: Moment,
        skipped: &mut Vec<Skipped>,
    ) -> Result<Vec<Original>, Obstacle> {
        let file = &self.name;
        let mut originals = Vec::new();
        for license in &self.document.licenses {
            let terms = Terms::read(license, now).map_err(|error| {
                Obstacle::new(ObstacleKind::InvalidTerms, format!("{} in {file}: {error}", terms::name(license)))
            })?;
            if let Some(reason) = terms.skip {
                skipped.push(Skipped::new(file, &terms, reason));
                continue;
            }

            let original = Original::new(file, terms, now)?;
            if original.is_exclusive() && original.license.state == LicenseState::NotYetValid {
                let starts = Some(original.license.starts);
                let reason = why_too_early(&original.license, installed);
                skipped.push(Skipped { starts, ..Skipped::new(file, &original.terms, reason) });
            } else {
                originals.push(original);
            }
        }
        Ok(originals)
    }
}

/// Explains why a license has to wait. A cluster holds only one license of its product, so it cannot take over by itself.
fn why_too_early(renewal: &License, installed: &[License]) -> &'static str {
    let ends_first = |old: &License| {
        old.format == renewal.format && old.state == LicenseState::Valid && end_ms(old) <= renewal.starts.millis()
    };
    if installed.iter().any(ends_first) {
        "it has not begun, and cannot be installed in advance, so a gap will follow the installed license's expiry; do not \
         accept that expiry, because its warning is your only reminder"
    } else {
        "it has not begun"
    }
}

impl Skipped {
    pub(super) fn new(file: &str, terms: &Terms, reason: &'static str) -> Skipped {
        Skipped { file: file.to_owned(), name: terms.name.clone(), format: terms.format, reason, starts: None }
    }
}
