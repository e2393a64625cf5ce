//! Options that replace a list: they name what they remove, and can add and remove single entries.

use std::collections::BTreeSet;
use std::fs;

use clap::CommandFactory as _;
use quartermaster_cli::{Cli, NoServer};
use quartermaster_testkit::{Command, Output};
use serde_json::{Value, json};

use crate::harness::node::{BINARY, quartermaster};
use crate::harness::{Cluster, PASSWORD};

/// A name that needs quotes in a shell, an escape in a list, and `=` after its option.
const AWKWARD: &str = "-o'neil, $HOME";

/// An option that sets a list.
struct Case {
    command: &'static str,
    /// The object's name, and other arguments that the command requires.
    arguments: &'static str,
    option: &'static str,
    /// The object's path below `/api/v1`, and the list's JSON pointer.
    path: &'static str,
    pointer: &'static str,
    /// The form of an entry, with `#` for a name.
    form: &'static str,
}

const fn case(command: &'static str, arguments: &'static str, option: &'static str) -> Case {
    Case { command, arguments, option, path: "", pointer: "", form: "#" }
}

const CASES: [Case; 9] = [
    Case { path: "users/ann", pointer: "/roles", ..case("user edit", "ann", "role") },
    Case { path: "roles/custom", pointer: "/rights", ..case("role put", "custom", "right") },
    Case { path: "user-groups/g1", pointer: "/roles", ..case("user-group put", "g1", "role") },
    Case { path: "user-groups/g2", pointer: "/members", ..case("user-group put", "g2", "member") },
    Case { path: "pools/web", pointer: "/slaves", ..case("pool edit", "web", "slave") },
    Case { path: "seats/sim", pointer: "/rules/allow", form: "user:#", ..case("seat rules", "sim", "allow") },
    Case { path: "seats/sim", pointer: "/rules/deny", form: "user:#", ..case("seat rules", "sim", "deny") },
    Case { path: "seats/sim", pointer: "/rules/priorities", form: "user:#=9", ..case("seat rules", "sim", "priority") },
    Case {
        path: "seats/bound",
        pointer: "/binding/reservations",
        ..case("seat bind", "bound --source eda --feature f", "reservation")
    },
];

impl Case {
    /// Returns two valid entries.
    fn entries(&self) -> [String; 2] {
        let names = if self.option == "right" { ["view", "take_seats"] } else { [AWKWARD, "other"] };
        names.map(|name| self.form.replace('#', name))
    }

    fn run(&self, cluster: &Cluster, entry: &str, flags: &str) -> Output {
        let entry = if self.option == "reservation" { entry.to_owned() } else { entry.replace(',', "\\,") };
        let line = format!("{} {} {flags}", self.command, self.arguments);
        let output = command(cluster, &line).arg(format!("--{}={entry}", self.option)).run();
        output.succeeds();
        output
    }

    #[track_caller]
    fn assert_list(&self, cluster: &Cluster, expected: &[&String]) {
        let expected: BTreeSet<String> = expected.iter().copied().cloned().collect();
        assert_eq!(read_list(cluster, self.path, self.pointer), expected, "{} --{}", self.command, self.option);
    }
}

fn read_list(cluster: &Cluster, path: &str, pointer: &str) -> BTreeSet<String> {
    match cluster.get(0, &format!("/api/v1/{path}")).pointer(pointer) {
        Some(Value::Array(names)) => names.iter().map(|name| name.as_str().expect("a name").to_owned()).collect(),
        Some(Value::Object(numbers)) => numbers.iter().map(|(name, number)| format!("{name}={number}")).collect(),
        _ => BTreeSet::new(),
    }
}

/// Starts a cluster with the objects that the cases edit.
fn cluster() -> Cluster {
    let cluster = Cluster::licensed(1);
    fs::write(cluster.path("admin.token"), &cluster.token).expect("cannot write the token");
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": 2}]})));
    cluster.write("POST", "/api/v1/pools", &json!({"name": "web", "stack": "enterprise", "quota": "1GB"}));
    cluster.write("POST", "/api/v1/users", &json!({"name": "ann", "password": PASSWORD}));
    cluster
}

/// Returns a command with a token, which is faster to check than a password.
fn command(cluster: &Cluster, line: &str) -> Command {
    cluster.with_token("admin.token", quartermaster(line))
}

/// Runs the restoring commands that `output` contains in a shell, as if they had been pasted.
#[track_caller]
fn restore(cluster: &Cluster, output: &Output) {
    let printed = output.stderr();
    let lines: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("  to restore: ")).collect();
    assert!(!lines.is_empty(), "{printed}");

    let script = format!("set -e; quartermaster() {{ \"$0\" \"$@\"; }}; {}", lines.join("; "));
    cluster.with_token("admin.token", Command::shell(script).arg(BINARY)).run().succeeds();
}

#[test]
fn every_list_option_has_a_case() {
    let mut root = Cli::<NoServer>::command();
    root.build();

    let mut options = BTreeSet::new();
    for noun in root.get_subcommands() {
        for verb in noun.get_subcommands() {
            let groups = verb.get_groups().filter(|group| group.get_id() == "lists");
            let ids: Vec<&clap::Id> = groups.flat_map(clap::ArgGroup::get_args).collect();
            let with_values = verb.get_arguments().filter(|argument| argument.get_action().takes_values());
            for argument in with_values.filter(|argument| ids.contains(&argument.get_id())) {
                options.insert(format!("{} {} {}", noun.get_name(), verb.get_name(), argument.get_long().unwrap()));
            }
        }
    }
    assert_eq!(options, BTreeSet::from(CASES.map(|case| format!("{} {}", case.command, case.option))));
}

#[test]
fn every_list_option_names_what_it_removes_and_can_change_one_entry() {
    let cluster = cluster();
    for name in [AWKWARD, "other"] {
        cluster.write("POST", "/api/v1/users", &json!({"name": name, "password": PASSWORD}));
        command(&cluster, "role put --right view --").arg(name).run().succeeds();
    }

    for case in &CASES {
        let [first, second] = &case.entries();
        case.run(&cluster, first, "");

        let preview = case.run(&cluster, second, "--dry-run");
        preview.prints_to_stderr(&format!(": {first}\n  to restore: "));
        case.assert_list(&cluster, &[first]);

        let replaced = case.run(&cluster, second, "-o json");
        assert!(replaced.prints_to_stderr(&format!(": {first}\n")).json().is_object());
        case.assert_list(&cluster, &[second]);

        restore(&cluster, &replaced);
        case.assert_list(&cluster, &[first, second]);

        case.run(&cluster, first, "--remove").does_not_print("to restore");
        case.assert_list(&cluster, &[second]);
    }
}

#[test]
fn flags_that_clear_or_create_a_list_can_be_undone() {
    let cluster = cluster();
    let allow_list = || cluster.get(0, "/api/v1/seats/sim")["rules"]["allow"].clone();

    // Appending to "everyone" would shut out all others.
    command(&cluster, "seat rules sim --allow user:ann --append").run().exits(6);
    restore(&cluster, command(&cluster, "seat rules sim --allow user:ann").run().prints_to_stderr("everyone"));
    assert_eq!(allow_list(), Value::Null);
    command(&cluster, "seat show sim").run().does_not_print("nobody");
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"allow": []}));
    command(&cluster, "seat show sim").run().prints_to_stdout("nobody");

    command(&cluster, "seat rules sim --allow user:ann --deny user:admin").run().succeeds();
    restore(&cluster, &command(&cluster, "seat rules sim --allow-all --deny-nobody").run());
    assert_eq!(allow_list(), json!(["user:ann"]));
    assert_eq!(cluster.get(0, "/api/v1/seats/sim")["rules"]["deny"], json!(["user:admin"]));

    command(&cluster, "pool edit web --slave web-1,shop-*").run().succeeds();
    command(&cluster, "pool edit web --no-slaves --replay 1d").run().prints_to_stderr("removes these slaves");
    restore(&cluster, &command(&cluster, "pool edit web --no-slaves").run());
    assert_eq!(read_list(&cluster, "pools/web", "/slaves"), BTreeSet::from(["shop-*", "web-1"].map(str::to_owned)));
}

#[test]
fn changing_one_entry_keeps_everything_else() {
    let cluster = cluster();
    command(&cluster, "user-group put lab --role viewer --member ann").run().succeeds();
    let group = command(&cluster, "user-group put lab --role operator --append -o json").run().succeeds().json();
    assert_eq!((&group["roles"], &group["members"]), (&json!(["operator", "viewer"]), &json!(["ann"])));

    let bind = "seat bind bound --source eda --feature f -o json --reservation";
    command(&cluster, &format!("{bind} a --spare 2")).run().succeeds();
    assert_eq!(command(&cluster, &format!("{bind} b --append")).run().succeeds().json()["binding"]["spare"], 2);

    command(&cluster, "seat rules sim --priority user:ann=9,user:admin=3").run().succeeds();
    command(&cluster, "seat rules sim --priority user:ann --remove").run().succeeds();
    assert_eq!(cluster.get(0, "/api/v1/seats/sim")["rules"]["priorities"], json!({"user:admin": 3}));

    command(&cluster, "user edit ann --role viewr --remove").run().succeeds().prints_to_stderr("not among the roles");
    command(&cluster, "pool edit web --no-slaves --append").run().succeeds().does_not_print("removes");
    command(&cluster, "role put new --right view --append").run().exits(7);
    command(&cluster, "user edit ann --disable --append").run().exits(2);
}

#[test]
fn concurrent_edits_of_a_list_all_take_effect() {
    let cluster = cluster();
    let names = |prefix: &'static str| (0..6).map(move |number| format!("user:{prefix}{number}"));
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"deny": Vec::from_iter(names("old"))}));

    let additions = names("new").map(|name| format!("seat rules sim --deny {name} --append"));
    let removals = names("old").map(|name| format!("seat rules sim --deny {name} --remove"));
    let edits: Vec<_> = additions.chain(removals).map(|line| command(&cluster, &line).spawn()).collect();
    for mut edit in edits {
        edit.wait().succeeds();
    }
    assert_eq!(read_list(&cluster, "seats/sim", "/rules/deny"), BTreeSet::from_iter(names("new")));
}

#[test]
fn a_user_who_cannot_read_a_list_can_still_replace_it() {
    let cluster = cluster();
    cluster.write("PUT", "/api/v1/roles/pools", &json!({"rights": ["edit_pools"]}));
    cluster.write("PATCH", "/api/v1/users/ann", &json!({"roles": ["pools"]}));
    let as_ann = |line: &str| cluster.command(line).env("QUARTERMASTER_USER", "ann").run();

    as_ann("pool edit web --slave web-1").succeeds().prints_to_stderr("cannot read pool web");
    as_ann("pool edit web --slave web-2 --append").succeeds();
    as_ann("pool edit web --slave web-1 --remove").exits(4);
    assert_eq!(cluster.get(0, "/api/v1/pools/web")["slaves"], json!(["web-1", "web-2"]));
}

#[test]
fn the_restoring_command_goes_to_the_same_cluster() {
    let cluster = cluster();
    cluster.write("PATCH", "/api/v1/users/ann", &json!({"roles": ["seat_holder"]}));

    let options = format!("--addr {} --token-file admin.token", cluster.nodes[0].url());
    let output = cluster.anonymous(&format!("user edit ann --role viewer {options}")).run();
    output.prints_to_stderr(&format!("quartermaster user edit ann --role seat_holder --append {options}\n"));
}

#[test]
fn an_omitted_list_of_a_group_is_emptied_only_on_request() {
    let cluster = cluster();
    let put = |options: &str| command(&cluster, &format!("user-group put lab {options} -o json")).run();
    for options in ["--role operator", "--role viewer", "--role viewer --member ann"] {
        put(options).succeeds();
    }
    for options in ["--role viewer", "--member ann", ""] {
        put(options).exits(2).prints_to_stderr("--append").prints_to_stderr("--yes");
    }
    assert_eq!(put("--role viewer --yes").succeeds().json()["members"], json!([]));
}

#[test]
fn a_group_can_gain_or_lose_more_members_than_one_write_allows() {
    let cluster = cluster();
    let users: Vec<String> = (0..1_100).map(|number| format!("u{number:04}")).collect();
    for name in &users {
        let user = json!({"name": name, "password": format!("quartermaster-no-password-{name}")});
        cluster.write("POST", "/api/v1/users", &user);
    }
    let put = |options: &str| command(&cluster, &format!("user-group put lab --role viewer {options} -o json")).run();
    let all = format!("--member {}", users.join(","));

    put(&format!("{all},zed")).exits(7).prints_to_stderr("zed");
    put(&format!("{all} --dry-run")).succeeds().prints_to_stderr("2 steps");
    command(&cluster, "user-group show lab").run().exits(7);

    let group = put(&all).succeeds().json();
    assert_eq!((&group["members"], &group["roles"]), (&json!(users), &json!(["viewer"])));
    assert_eq!(put("--member ann").succeeds().json()["members"], json!(["ann"]));
}
