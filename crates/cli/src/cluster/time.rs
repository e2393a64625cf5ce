//! `cluster time`: compares cluster time with the nodes' clocks, and can set it to match them.
//!
//! Cluster time normally follows the clocks of a majority of the nodes, but an operator has to accept a large jump.
//! `clock_ahead_ms` is how far one node's clock is ahead of it, and `clocks_ahead_ms` is the same for the majority.

use clap::Args;
use quartermaster_client::Request;
use quartermaster_client::types::{Cluster, Member, MemberRole};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::{from_clocks, time_problem, to_cluster_time};
use serde_json::{Value, json};

use crate::print::{self, Field, Kind};
use crate::{Context, Failure, Response, status};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster time
  quartermaster cluster time --accept";

/// Shows cluster time, or sets it.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Time {
    /// Set cluster time from the clocks of a majority of nodes, even if that moves it backward
    #[arg(long)]
    accept: bool,
    /// Skip the confirmation prompt
    #[arg(short, long, requires = "accept")]
    yes: bool,
}

const NODES: [Field; 3] =
    [("ID", "/id", Kind::Plain), ("NAME", "/name", Kind::Plain), ("CLOCK", "/clock", Kind::Plain)];

impl Time {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let cluster = status::cluster(&client).await?;
        if self.accept {
            let question = format!("set cluster time? {}", difference(&cluster));
            context.client.confirm(&question, self.yes)?;
            let cluster = Response::<Cluster>::to(Request::set_cluster_time(), &client).await?;
            return context
                .out
                .either(&cluster.json, || format!("cluster time is {}\n", crate::times::seconds(cluster.time)));
        }

        let clock = |member: &Member| json!({"id": member.id, "name": member.name, "clock": member.clock_ahead_ms.map(to_cluster_time)});
        let nodes: Vec<Value> = cluster.members.iter().map(clock).collect();
        let output = json!({
            "time": cluster.time, "clocks_ahead_ms": cluster.clocks_ahead_ms,
            "must_set_time": cluster.must_set_time, "members": cluster.part(pointer!(Cluster.members)),
        });
        context.out.either(&output, || {
            if context.out.is_csv() {
                return context.out.table(&nodes, &NODES);
            }
            let next = time_problem(&cluster).map_or_default(|problem| format!("{problem}\n"));
            let time = crate::times::seconds(cluster.time);
            format!("{}cluster time is {time}; {}\n{next}", print::table(&nodes, &NODES), difference(&cluster))
        })
    }
}

/// Maximum difference from the majority's clocks before a node's clock is reported as wrong, in milliseconds.
const MAX_SKEW_MS: u64 = 60_000;

/// Describes the difference between cluster time and the nodes' clocks.
pub(crate) fn difference(cluster: &Cluster) -> String {
    let Some(ahead) = cluster.clocks_ahead_ms else {
        let voters = || cluster.members.iter().filter(|member| member.role != MemberRole::Learner);
        if voters().filter(|member| member.clock_ahead_ms.is_some()).count() * 2 <= voters().count() {
            return "too few nodes report their clocks to check it".to_owned();
        }
        return "the nodes' clocks disagree, and no majority has the same time".to_owned();
    };

    let summary =
        from_clocks(ahead).map_or("the nodes' clocks agree with it".to_owned(), |offset| format!("it is {offset}"));
    let wrong_clocks = cluster.members.iter().filter_map(|member| {
        let member_ahead = member.clock_ahead_ms.filter(|member_ahead| member_ahead.abs_diff(ahead) > MAX_SKEW_MS)?;
        Some(format!(", but {} is {}", member.name, to_cluster_time(member_ahead)))
    });
    summary + &wrong_clocks.collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_clocks_do_not_count_as_disagreeing() {
        let describe = |clocks: [Option<i64>; 3]| {
            let voter = |clock_ahead_ms| Member { role: MemberRole::Follower, clock_ahead_ms, ..Member::default() };
            difference(&Cluster { members: clocks.map(voter).into(), ..Cluster::default() })
        };
        assert_eq!(describe([Some(0), None, None]), "too few nodes report their clocks to check it");
        assert!(describe([Some(0), Some(3_600_000), None]).starts_with("the nodes' clocks disagree"));
    }

    #[test]
    fn a_wrong_cluster_time_names_the_command_that_helps() {
        let day = 86_400_000_i64;
        let off = |ms, must_set_time| Cluster { clocks_ahead_ms: Some(ms), must_set_time, ..Cluster::default() };
        let behind = off(50 * day, true);
        let ahead = off(-1800 * day, true);
        let well = off(3, false);
        assert!(time_problem(&behind).unwrap().starts_with("cluster time is 50d behind the nodes' clocks"));
        assert!(time_problem(&ahead).unwrap().starts_with("cluster time is 1800d ahead of the nodes' clocks"));
        assert_eq!(difference(&ahead), "it is 1800d ahead of the nodes' clocks");
        let member = |name: &str, ms| Member { name: name.into(), clock_ahead_ms: Some(ms), ..Member::default() };
        let one = Cluster { members: vec![member("n1", 3 * day), member("n2", 5)], ..off(4, false) };
        assert_eq!(difference(&one), "the nodes' clocks agree with it, but n1 is 3d ahead");
        assert_eq!((time_problem(&well), difference(&well).as_str()), (None, "the nodes' clocks agree with it"));
        assert_eq!(time_problem(&Cluster::default()), None, "a node of the first release does not say");
    }
}
