//! A vendor's file or response, and which of its licenses can be copied.

use quartermaster_core::domain::license::{Format, MAX_LICENSES};
use quartermaster_core::domain::time::Moment;

use super::document::{self, Document};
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
    /// The id of the installed license that ends later, if that is the reason.
    pub outlasted_by: Option<String>,
    /// True if the user has to do something about it.
    pub is_warning: bool,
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

    /// Returns the licenses that can be copied, and adds the others to `skipped`. Of those, the ones that may have a copy
    /// nonetheless are also added to `dormant`.
    pub(super) fn originals(
        &self,
        now: Moment,
        skipped: &mut Vec<Skipped>,
        dormant: &mut Vec<Original>,
    ) -> Result<Vec<Original>, Obstacle> {
        let file = &self.name;
        let mut originals = Vec::new();
        for license in &self.document.licenses {
            let terms = Terms::read(license, now).map_err(|error| {
                Obstacle::new(ObstacleKind::InvalidTerms, format!("{} in {file}: {error}", terms::name(license)))
            })?;
            let Some(reason) = terms.skip else {
                originals.push(Original::new(file, terms, now)?);
                continue;
            };

            skipped.push(Skipped::new(file, &terms, reason));
            if [terms::EXPIRED, terms::RESET].contains(&reason) {
                // Terms that cannot be signed have never had a copy.
                dormant.extend(Original::new(file, terms, now).ok());
            }
        }
        Ok(originals)
    }
}

impl Skipped {
    pub(super) fn new(file: &str, terms: &Terms, reason: &'static str) -> Skipped {
        Skipped {
            file: file.to_owned(),
            name: terms.name.clone(),
            format: terms.format,
            reason,
            outlasted_by: None,
            is_warning: false,
        }
    }
}
