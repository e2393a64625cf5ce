//! Licenses of the products that have one license in force at a time.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::in_force::{ReplaceLicense, StartGrant};
use quartermaster_core::domain::license::term::IssueOrder;
use quartermaster_core::domain::license::{BuiltinGrant, Format, License, Term};
use quartermaster_core::domain::slave::Level;

use super::{cluster, licenses};
use crate::history::Who;
use crate::history::author::{Action, Author};
use crate::world::{self, DAY_MS};

const GRANTS: &[BuiltinGrant] = &[BuiltinGrant::ElasticBasic, BuiltinGrant::ElasticTrial];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (8, replace),
    (6, |a| licenses::install(a, license(a))),
    (3, start_grant),
    (1, |a| a.administer(Command::GrantBuiltin { grant: a.pick(GRANTS) })),
    (1, cluster::set_policy),
    (2, licenses::accept_expiry),
    (2, licenses::remove),
    (1, |a| cluster::set_time(a, -(2 * DAY_MS).cast_signed())),
];

pub(super) fn prepare(a: &mut Author) {
    let first = world::signed(Format::Elastic, "first", "gold", a.now().0 - DAY_MS);
    a.send(Who::Admin, licenses::installation(first));
}

fn license(a: &Author) -> License {
    let format = a.pick(&[Format::Elastic, Format::Redis]);
    let kind = a.pick(&["basic", "gold", "platinum", "enterprise", "trial"]);
    let issued = a.now().0 - a.number(0..3) * DAY_MS;

    let mut license = world::signed(format, &licenses::unique_name(a), kind, issued);
    if format == Format::Redis && a.chance(70) {
        license.terms.push(Term::Issue(IssueOrder { series: "".into(), number: a.number(1..6) }));
    }
    licenses::dated(a, license)
}

fn replace(a: &mut Author) {
    let in_use = vec![Level { name: "ram_shards".into(), value: a.number(0..8) }];
    let request = ReplaceLicense { license: Box::new(license(a)), acknowledged: a.chance(70), in_use };
    a.administer(Command::ReplaceLicense(request));
}

fn start_grant(a: &mut Author) {
    let kind = a.name(&["basic", "trial", "gold", "x"]);
    a.administer(Command::StartGrant(StartGrant { grant: a.pick(GRANTS), kind, acknowledged: a.chance(70) }));
}
