//! The plans of imports. `tests/processes/guides/splunk.rs` runs the command against a cluster.

use serde_json::{Value, json};

use super::activity::{Activity, Slave};
use super::input::Splunk;
use super::plan::plan;
use crate::config::current::ClusterState;
use crate::config::file::parse;

const FIXED: &str = "fixed-sourcetype_ab";
const DEFAULT: &str = "auto_generated_pool_enterprise";

fn list(entries: impl IntoIterator<Item = Value>) -> String {
    let entries = Vec::from_iter(entries);
    json!({"entry": entries, "paging": {"total": entries.len(), "perPage": 10_000_000, "offset": 0}, "messages": []})
        .to_string()
}

fn pool(name: &str, stack: &str, quota: impl Into<Value>, members: &[&str]) -> Value {
    json!({"name": name, "content": {"description": "", "quota": quota.into(), "slaves": members, "stack_id": stack}})
}

fn indexer(guid: &str, pools: &[&str]) -> Value {
    json!({"name": guid, "content": {"label": format!("host-{guid}"), "active_pool_ids": pools, "pool_ids": ["free"]}})
}

/// Plans an import into two stacks of 100 bytes. Each of `existing` is a pool's name, stack, quota and slaves. Returns the
/// steps, and then the problems and notes.
fn lines(existing: &[(&str, &str, &str, &[&str])], entries: &[Value]) -> Vec<String> {
    let toml = existing.iter().map(|(name, stack, quota, slaves)| {
        format!("[pools.{name}]\nstack = '{stack}'\nquota = '{quota}'\nslaves = {slaves:?}\ndescription = ''\nowner = 'team'\n")
    });
    let stacks = [("enterprise".to_owned(), 100), (FIXED.to_owned(), 100)].into();
    let current = ClusterState { config: parse(&toml.collect::<String>()).unwrap(), stacks, ..ClusterState::default() };
    let reported = Slave { id: "reported".to_owned(), label: "old".to_owned(), ..Slave::default() };
    let activity = Activity { slaves: [("reported".to_owned(), reported)].into(), ..Activity::default() };

    let mut splunk = Splunk::default();
    splunk.read(&list(entries.iter().cloned())).unwrap();
    let plan = plan(&splunk, &current, &activity).unwrap();
    let steps = plan.steps.iter().map(|step| format!("{}: {}", step.words()[2], step.words()[3]));
    steps.chain(plan.problems).chain(plan.notes.iter().map(|note| format!("note: {note}"))).collect()
}

fn steps(existing: &[(&str, &str, &str, &[&str])], entries: &[Value]) -> Vec<String> {
    lines(existing, entries).into_iter().filter(|line| !line.starts_with("note: ")).collect()
}

#[test]
fn anything_but_a_whole_list_is_refused() {
    let whole = list([pool("web", "enterprise", 1, &[])]);
    for (text, problem) in [
        (" \n", "empty"),
        (&whole[..whole.len() - 1], "truncated"),
        (r#"{"messages": [{"type": "ERROR", "text": "Unauthorized"}]}"#, "error response"),
        (r#"{"messages": [{"type": "WARN", "text": "call not properly authenticated"}]}"#, "error response"),
        ("<response><messages><msg type=\"ERROR\">Unauthorized</msg></messages></response>", "error response"),
        ("<feed/>", "output_mode=json"),
        ("<!DOCTYPE html><html></html>", "web page"),
        (&whole.replace("\"total\":1", "\"total\":31"), "only 1 of 31"),
        (&list([]), "no entries"),
        ("[]", "no entries"),
        (&whole.replace("\"slaves\"", "\"license_hash\""), "license issue --from"),
        (&whole.replace("\"quota\"", "\"other\""), "neither a pool nor an indexer"),
        (&list([pool("web", "enterprise", -1, &[])]), "pool web: its quota"),
        (&list([pool("web", "enterprise", 1, &[]), pool("web", "enterprise", 2, &[])]), "one license master"),
    ] {
        let error = Splunk::default().read(text).unwrap_err();
        assert!(error.contains(problem), "{text}: {error}");
    }
}

#[test]
fn names_get_the_spelling_of_the_cluster_and_built_in_stacks_are_left_out() {
    let mut renamed = pool("Web", "Enterprise", "10", &["old"]);
    renamed["content"]["peers"] = json!(["new"]);
    let entries = [
        renamed,
        pool("auto_generated_pool_fixed-sourcetype_AB", "fixed-sourcetype_AB", "MAX", &["*"]),
        pool("auto_generated_pool_free", "free", "MAX", &["*"]),
        pool("auto_generated_pool_download_trial", "download_trial", "MAX", &["*"]),
    ];
    assert_eq!(
        lines(&[("auto_generated_pool_fixed-sourcetype_ab", FIXED, "MAX", &["*"])], &entries),
        [
            "Web: quota 10 B; slaves +new; stack enterprise",
            "note: left out the pools of Splunk's built-in stacks: download_trial, free"
        ]
    );
}

#[test]
fn a_pool_loses_only_the_indexers_that_the_input_places_elsewhere() {
    const GUID: &str = "0A1B2C3D-0000-4000-8000-000000000001";
    let lower = GUID.to_lowercase();
    let existing: [(&str, &str, &str, &[&str]); 2] = [
        ("web", "enterprise", "10B", &["gone", "moved", "web-*", &lower]),
        ("own", "enterprise", "10B", &["a", "taken"]),
    ];
    let entries = [pool("web", "enterprise", 10, &[GUID, "taken"]), pool("shop", "enterprise", 10, &["moved"])];
    assert_eq!(
        lines(&existing, &entries),
        [
            "own: slaves -taken",
            "web: slaves -moved",
            "shop: quota 10 B; slaves +moved; stack enterprise",
            "web: slaves +taken",
            "note: these pools are not in Splunk, and stay: own",
            "note: Splunk decides the pool of each indexer, so an import undoes a `slave move` of one",
        ]
    );
}

#[test]
fn a_pool_that_splunk_lacks_gives_up_only_what_another_takes() {
    let existing: [(&str, &str, &str, &[&str]); 1] = [(DEFAULT, "enterprise", "MAX", &["*"])];
    let changes =
        |entry| steps(&existing, &[entry]).into_iter().filter(|line| line.starts_with(DEFAULT)).collect::<String>();
    assert_eq!(changes(pool("web", "enterprise", 10, &["a"])), "");
    assert_eq!(changes(pool("web", FIXED, "MAX", &["*"])), "");
    assert_eq!(changes(pool("web", "enterprise", 10, &["*"])), format!("{DEFAULT}: slaves -*"));
    assert_eq!(changes(pool("web", "enterprise", "MAX", &["a"])), format!("{DEFAULT}: quota MAX → 0 B"));
    assert_eq!(changes(pool("web", "enterprise", 101, &["*"])), "");
}

#[test]
fn indexers_follow_their_assignments() {
    let existing: [(&str, &str, &str, &[&str]); 2] =
        [(DEFAULT, "enterprise", "MAX", &["*"]), ("web", "enterprise", "10B", &["left", "idle"])];
    let pools = [pool(DEFAULT, "enterprise", "MAX", &["*"]), pool("web", "enterprise", 10, &[])];
    let mut old_splunk = indexer("old", &[]);
    old_splunk["content"] = json!({"label": "", "pool_ids": ["auto_generated_pool_free", "web"]});
    let indexers = [indexer("reported", &["web"]), indexer("left", &[DEFAULT]), indexer("idle", &[]), old_splunk];

    let label = "reported: label old → host-reported";
    assert_eq!(
        steps(&existing, &[&pools[..], &indexers].concat()),
        ["web: slaves -left", "web: slaves +old +reported", label]
    );
    assert_eq!(
        lines(&existing, &indexers),
        [label, "note: a later run sets the labels of those that have not reported yet: 2 indexers"]
    );
}

#[test]
fn a_fixed_sourcetype_pool_lists_only_indexers_that_no_enterprise_pool_takes() {
    let fixed = |members: &[&str]| pool("fixed", FIXED, "MAX", members);
    let existing: [(&str, &str, &str, &[&str]); 2] =
        [("fixed", FIXED, "MAX", &["both"]), ("web", "enterprise", "10B", &["only"])];
    let web = pool("web", "enterprise", 10, &[]);
    let indexers = [indexer("both", &["web", "fixed"]), indexer("only", &["fixed"])];

    let with_indexers = lines(&existing, &[&[fixed(&["both", "only"]), web.clone()][..], &indexers].concat());
    assert_eq!(
        with_indexers[..4],
        ["fixed: slaves -both", "web: slaves -only", "fixed: slaves +only", "web: slaves +both"]
    );
    assert!(with_indexers[4].ends_with("no enterprise pool takes: fixed"), "{with_indexers:?}");

    // Without the list of indexers, an enterprise pool with `*` takes all of them.
    let everybody = pool("web", "enterprise", 10, &["*"]);
    assert_eq!(steps(&existing, &[fixed(&["both", "new"]), everybody]), ["fixed: slaves -both", "web: slaves +*"]);
    assert_eq!(steps(&existing, &[fixed(&["both", "new"]), web]), ["fixed: slaves +new"]);

    // The default pool that Splunk lacks would otherwise catch the indexer.
    let leftover: [(&str, &str, &str, &[&str]); 2] =
        [("fixed", FIXED, "MAX", &["*"]), (DEFAULT, "enterprise", "MAX", &["*"])];
    assert_eq!(steps(&leftover, &[fixed(&["*"]), indexer("only", &["fixed"])]), ["fixed: slaves +only"]);
}

#[test]
fn what_does_not_fit_is_named_and_holds_up_nothing_else() {
    let existing: [(&str, &str, &str, &[&str]); 2] = [("a", "enterprise", "10B", &[]), ("moved", FIXED, "1B", &[])];
    let entries = [
        pool("a", "enterprise", 200, &["x"]),
        pool("b", "enterprise", 90, &[]),
        pool("c", "enterprise", 30, &[]),
        pool("d/e", "enterprise", 1, &[]),
        pool("moved", "enterprise", 1, &[]),
        pool("other", "unknown", 1, &[]),
    ];
    let lines = steps(&existing, &entries);
    let expected = [
        "a: slaves +x",
        "c: quota 30 B; slaves none; stack enterprise",
        "pool moved is left out: it is in stack fixed-sourcetype_ab here, not in enterprise",
        "pool other is left out: no license provides its stack unknown",
        "pool d/e is left out: ",
        "pool b is left out: Splunk's quota of 90 B does not fit into stack enterprise, which has 60 B left for it",
        "pool a keeps its quota: Splunk's quota of 200 B does not fit into stack enterprise, which has 70 B left for it",
    ];
    assert!(
        lines.len() == expected.len() && lines.iter().zip(expected).all(|(line, start)| line.starts_with(start)),
        "{lines:#?}"
    );

    // Pools that exceed their stack after an expiry can still shrink and change their members.
    let existing: [(&str, &str, &str, &[&str]); 2] = [("a", "enterprise", "90B", &[]), ("b", "enterprise", "90B", &[])];
    let entries = [pool("a", "enterprise", 80, &[]), pool("b", "enterprise", 90, &["x"])];
    assert_eq!(steps(&existing, &entries), ["a: quota 90 B → 80 B", "b: slaves +x"]);
}
