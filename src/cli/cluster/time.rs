//! `cluster time`: shows how far cluster time is from the nodes' clocks, and sets it by them.

use clap::Args;
use serde_json::{Value, json};

use crate::cli::print::{self, Field, Kind};
use crate::cli::{Context, Failure, status};
use crate::client::Request;
use crate::health::{time_problem, to_cluster_time};

/// Shows cluster time, or sets it.
#[derive(Debug, Args)]
pub(in crate::cli) struct Time {
    /// Set cluster time by the clocks of a majority of nodes, also back
    #[arg(long)]
    accept: bool,
    /// Do not ask for confirmation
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
            let cluster = client.send(Request::post(["cluster", "time"])).await?.json()?;
            let time = cluster["time"].as_str().unwrap_or_default().to_owned();
            return context.out.either(&cluster, || format!("cluster time is {time}\n"));
        }
        let members = cluster["members"].as_array().map(Vec::as_slice).unwrap_or_default();
        let clock = |member: &Value| {
            json!({
                "id": member["id"], "name": member["name"],
                "clock": member["clock_ahead_ms"].as_i64().map(to_cluster_time),
            })
        };
        let nodes: Vec<Value> = members.iter().map(clock).collect();
        let output = json!({
            "time": cluster["time"], "clocks_ahead_ms": cluster["clocks_ahead_ms"],
            "must_set_time": cluster["must_set_time"], "members": cluster["members"],
        });
        context.out.either(&output, || {
            if context.out.is_csv() {
                return context.out.table(&nodes, &NODES);
            }
            let next = time_problem(&cluster).map(|problem| format!("{problem}\n")).unwrap_or_default();
            let time = cluster["time"].as_str().unwrap_or("-");
            format!("{}cluster time is {time}; {}\n{next}", print::table(&nodes, &NODES), difference(&cluster))
        })
    }
}

/// A clock that is further from those of a majority is wrong, in milliseconds.
const WRONG_MS: u64 = 60_000;

/// How far cluster time is from the nodes' clocks.
pub(in crate::cli) fn difference(cluster: &Value) -> String {
    let Some(ahead) = cluster["clocks_ahead_ms"].as_i64() else {
        return "the clocks of no majority of nodes agree".to_owned();
    };
    let all = match to_cluster_time(-ahead).as_str() {
        "right" => "the nodes' clocks agree with it".to_owned(),
        far => format!("it is {} the nodes' clocks", far.replace("ahead", "ahead of")),
    };
    let wrong = cluster["members"].as_array().into_iter().flatten().filter_map(|member| {
        let own = member["clock_ahead_ms"].as_i64().filter(|own| own.abs_diff(ahead) > WRONG_MS)?;
        Some(format!(", but {} is {}", member["name"].as_str()?, to_cluster_time(own)))
    });
    all + &wrong.collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_cluster_time_names_the_command_that_helps() {
        let day = 86_400_000_i64;
        let behind = json!({"clocks_ahead_ms": 50 * day, "must_set_time": true});
        assert!(time_problem(&behind).expect("a problem").starts_with("cluster time is 50d behind the nodes' clocks"));
        let ahead = json!({"clocks_ahead_ms": -1800 * day, "must_set_time": true});
        assert!(
            time_problem(&ahead).expect("a problem").starts_with("cluster time is 1800d ahead of the nodes' clocks")
        );
        assert_eq!(difference(&ahead), "it is 1800d ahead of the nodes' clocks");
        let members = json!([{"name": "n1", "clock_ahead_ms": 3 * day}, {"name": "n2", "clock_ahead_ms": 5}]);
        let one = json!({"clocks_ahead_ms": 4, "members": members});
        assert_eq!(difference(&one), "the nodes' clocks agree with it, but n1 is 3d ahead");
        let well = json!({"clocks_ahead_ms": 3, "must_set_time": false});
        assert_eq!((time_problem(&well), difference(&well).as_str()), (None, "the nodes' clocks agree with it"));
        assert_eq!(time_problem(&json!({"clocks_ahead_ms": null})), None, "a node of the first release does not say");
    }
}
