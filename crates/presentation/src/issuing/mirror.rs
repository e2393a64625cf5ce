//! Plans the copies of a mirror, which is an agent that keeps the cluster's licenses equal to those of a server.
//!
//! The mirror *owns* the licenses that its key has signed in the server's format, and takes over the copies of everything
//! that the server lists. Among those, the server wins. Any other license stays, and becomes a problem if it still counts
//! or if `license issue --from` would ask about it.

use quartermaster_core::domain::license::Format;
use quartermaster_signing::format_name;
use quartermaster_signing::vendor::product;
use quartermaster_types::api::{License, LicenseState, Term};

use super::terms::RESET;
use super::{
    Choices, Input, Obstacle, ObstacleKind, Original, Plan, Step, UnsignedLicense, leftover_text, name_and_id,
};
use crate::license_grants::grants;

/// What a mirror does with the cluster's licenses.
#[derive(Default)]
pub struct MirrorPlan<'a> {
    /// False if the server has no license to copy. Nothing may change then, because it has probably been reinstalled.
    pub has_paid_license: bool,
    /// The copies to install, each with the name of its original.
    pub copies: Vec<(String, UnsignedLicense)>,
    /// The new signatures of other keys' copies of expired or reset licenses. They only let the mirror remove those
    /// copies one day, so it is no problem if the cluster refuses them.
    pub dormant_copies: Vec<UnsignedLicense>,
    /// The licenses to remove once all copies are installed.
    pub removals: Vec<&'a License>,
    pub resets: Vec<ResetLicense<'a>>,
    pub problems: Vec<String>,
}

/// A valid license of Splunk that clears the warnings of a stack.
pub struct ResetLicense<'a> {
    pub name: String,
    pub stack: String,
    pub unsigned: UnsignedLicense,
    /// The installed copy.
    pub copy: Option<&'a License>,
}

impl Input {
    /// Parses a server's response, which must list all of its licenses, and only those of its own format.
    pub fn parse_response(name: &str, text: &str, format: Format) -> Result<Input, Obstacle> {
        let input = Input::parse(name, text)?;
        let document = &input.document;
        if document.lists_all != Some(format) || document.licenses.iter().any(|license| license.format != format) {
            let message = format!("{name}: the response does not list the licenses of {}", product(format));
            return Err(Obstacle::new(ObstacleKind::UnknownInput, message));
        }
        Ok(input)
    }

    /// Returns true if two responses of a server say the same about its licenses.
    pub fn has_same_licenses(&self, other: &Input) -> bool {
        let [own, others] = [self, other].map(|input| input.document.licenses.iter().map(|license| &license.fields));
        own.eq(others)
    }
}

impl<'a> Plan<'a> {
    /// Takes the place of [`Plan::decide`] for the mirror with this key.
    pub fn mirror(mut self, format: Format, key: &str, installed: &'a [License]) -> Result<MirrorPlan<'a>, Obstacle> {
        let has_format = |license: &License| license.format == format_name(format);
        let is_own = |license: &License| has_format(license) && license.key.as_deref() == Some(key);

        if self.steps.iter().all(|step| is_redis_trial(&step.original)) {
            let is_served = |license: &&License| has_format(license) && license.state == LicenseState::Valid;
            let is_listed = |license: &License| self.steps.iter().any(|step| step.original.is_original_of(license));
            let mut served = installed.iter().filter(is_served);
            let paid = served.find(|license| !is_listed(license) && !self.is_rightly_dormant(license));
            let problem =
                |license| format!("the server has no paid license, but {} is still valid", name_and_id(license));
            return Ok(MirrorPlan { problems: Vec::from_iter(paid.map(problem)), ..MirrorPlan::default() });
        }

        // Neither the mirror's own licenses nor the copies of listed ones raise a question.
        let unmatched = self.unmatched.clone();
        let (own, others): (Vec<&License>, Vec<&License>) = unmatched.iter().partition(|license| is_own(license));
        self.unmatched = others.into_iter().filter(|license| !self.is_rightly_dormant(license)).collect();
        let instead_of = self.steps.iter().filter_map(|step| Some(step.copy?.id.clone())).collect();
        let obstacles = self.decide(&Choices { instead_of, ..Choices::default() }, installed)?;

        let signed_by_others = self.unchanged_copies().map(|(copy, _)| copy).filter(|copy| !is_own(copy));
        self.sign_again(&Vec::from_iter(signed_by_others))?;

        let mut plan = MirrorPlan { has_paid_license: true, ..MirrorPlan::default() };
        plan.problems.extend(obstacles.into_iter().map(|obstacle| obstacle.message));
        self.steps.iter().for_each(|step| plan.add_step(step));
        for original in &self.dormant {
            plan.add_dormant(original, unmatched.iter().copied().find(|copy| original.is_original_of(copy)), key);
        }

        // A license may be all that the cluster has in place of a copy that waits for a decision.
        let (listed, unlisted): (Vec<&License>, Vec<&License>) =
            own.into_iter().partition(|copy| self.dormant.iter().any(|original| original.is_original_of(copy)));
        if self.steps.iter().all(|step| !step.has_obstacle && step.outlasted_by.is_none()) {
            plan.removals = unlisted;
        }

        let gives_way =
            |license: &License| self.changes().flat_map(|step| &step.replaced).any(|old| old.id == license.id);
        for license in self.unmatched.iter().copied().chain(listed) {
            let counts = has_format(license) && license.state == LicenseState::Valid;
            if counts && !gives_way(license) && !self.is_rightly_dormant(license) {
                plan.problems.push(leftover_text(license, &grants(license).join(", ")));
            }
        }
        Ok(plan)
    }
}

impl<'a> MirrorPlan<'a> {
    fn add_step(&mut self, step: &Step<'_>) {
        let name = step.original.name();
        if step.original.terms.is_unlimited {
            self.problems.push(format!("{name} is unlimited, but its copy has the quota that it states"));
        }
        if let Some(other) = step.outlasted_by {
            self.problems.push(format!("{name} is not copied, because {} ends later", name_and_id(other)));
        }

        // The copy replaces only its earlier self. It supersedes other licenses of Elasticsearch or Redis Enterprise.
        if step.new.is_some() && !step.has_obstacle {
            let replaced = Vec::from_iter(step.copy.map(|copy| copy.id.clone()));
            self.copies.push((name.to_owned(), UnsignedLicense { replaced, ..step.unsigned() }));
        }
    }

    fn add_dormant(&mut self, original: &Original, copy: Option<&'a License>, key: &str) {
        if original.terms.skip == Some(RESET)
            && original.license.state == LicenseState::Valid
            && let Some(Term::Volume { stack, .. }) = original.license.terms.first()
        {
            let name = original.name().to_owned();
            self.resets.push(ResetLicense { name, stack: stack.clone(), unsigned: original.unsigned(None), copy });
        }

        if let Some(copy) = copy.filter(|copy| copy.key.as_deref() != Some(key))
            && original.preview(Some(copy)).is_ok_and(|same| same.id == copy.id)
        {
            self.dormant_copies
                .push(UnsignedLicense { replaced: vec![copy.id.clone()], ..original.unsigned(Some(copy)) });
        }
    }
}

/// Returns true for the license that a new Redis Enterprise cluster has. The other vendors' trials get no step.
fn is_redis_trial(original: &Original) -> bool {
    let is_trial =
        |term: &Term| matches!(term, Term::Features { features } if features.iter().any(|one| one == "trial"));
    original.format() == Format::Redis && original.license.terms.iter().any(is_trial)
}
