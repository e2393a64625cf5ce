//! Every view of the product against a model of the manual, over long histories.

mod acceptances;
mod cases;
mod corrections;
pub(crate) mod history;
mod pair;
mod reference;
mod statements;
pub(crate) mod true_up;
mod verdicts;
mod views;
mod warnings;

use history::{ZONES, play};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_6};
use quartermaster_testkit::seeds;
use reference::SEATS;
use true_up::rows;

#[tokio::test]
async fn every_view_agrees_with_the_model() {
    let seeds = seeds(1..7);
    let mut failures = Vec::new();
    for seed in seeds.clone() {
        let mut pair = play(seed, NEWEST_RULES, &ZONES).await;
        pair.finish().await;
        failures.extend(pair.differences.iter().map(|(view, how)| format!("seed {seed}, {view}: {how}")));
    }
    assert!(failures.is_empty(), "{failures:#?}");
    println!("the histories of the seeds {seeds:?} agree with the model");
}

#[tokio::test]
async fn the_model_finds_the_faults_of_rules_6_in_every_view_and_the_report_lists_their_days() {
    let mut views = std::collections::BTreeSet::new();
    for seed in 1..=3 {
        let mut pair = play(seed, RULES_6, &["UTC"]).await;
        let (report, model) = (pair.finish().await, &pair.model);
        let mut wronged = Vec::new();
        for (file, columns) in [("stack-days.csv", "day stack quota_bytes"), ("seat-days.csv", "day type seats")] {
            for row in rows(&report[file], columns) {
                let [date, of, recorded] = row.split(' ').collect::<Vec<_>>()[..] else { panic!("{row}") };
                let day =
                    model.days.binary_search_by_key(&date.parse().expect("a date"), |day| day.date).expect("a day");
                let right = model.quota(day, if of == "review" { SEATS } else { of }).to_string();
                wronged.extend((day < model.today() && recorded != right).then(|| format!("{row} {right}")));
            }
        }
        assert!(!wronged.is_empty() && report["signature.txt"].contains("values are in corrections.csv"));
        assert_eq!(true_up::difference(rows(&report["corrections.csv"], "day of recorded licensed"), wronged), None);
        views.extend(pair.differences.into_keys());
    }
    assert_eq!(views, ["as of", "dialects", "history", "messages", "metrics", "replay", "report", "status"].into());
}
