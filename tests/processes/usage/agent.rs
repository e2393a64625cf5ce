//! Agents count every byte exactly once, even when agents and nodes are killed and files rotate.

use std::fs::{self, OpenOptions};

use quartermaster_testkit::{wait_for, wait_for_text};

use crate::harness::agent_process::Agent;
use crate::harness::files::copy;
use crate::harness::node::tail;
use crate::harness::{Cluster, DEFAULT_POOL, PASSWORD};

#[test]
fn an_agent_killed_while_nodes_die_counts_every_byte_once() {
    let mut cluster = Cluster::licensed(3);
    let mut agent = Agent::new(&cluster);
    for round in 0..6_usize {
        agent.append("a.log", 100 + round);
        agent.start();
        for line in 0..20 {
            agent.append("a.log", line * 7);
            agent.append("b.log", line);
        }
        match round % 3 {
            0 => fs::rename(agent.logs.join("a.log"), agent.logs.join(format!("a.log.{round}"))).expect("renamed"),
            1 => {
                let (live, copy) = (agent.logs.join("a.log"), agent.logs.join(format!("a.log.{round}")));
                fs::copy(&live, copy).expect("copied");
                OpenOptions::new().write(true).open(live).and_then(|file| file.set_len(0)).expect("cut");
            }
            _ => agent.append("a.log", 5_000),
        }
        let node = round % 3;
        if round % 2 == 0 {
            cluster.nodes[node].kill();
            cluster.nodes[node].start();
        }
        // The agent can be killed at any point: during the first scan, during a report, or while idle.
        if round % 2 == 1 {
            wait_for("something is counted", || if agent.counted()? > 0 { Ok(()) } else { Err("not yet".to_owned()) });
        }
        agent.kill();
    }
    for index in 0..3 {
        cluster.wait_ready(index);
    }
    agent.start();
    let written = agent.written;
    wait_for("everything is counted", || match agent.counted()? {
        counted if counted == written => Ok(()),
        counted => Err(format!("{counted} of {written}: {}", tail(&agent.log_text()))),
    });
    agent.append("c.log", 10);
    assert!(agent.stop().is_success(), "{}", agent.log_text());
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written, "told to stop, it reports what is there");
    cluster.wait_until_equal();
    assert!(!agent.log_text().contains(PASSWORD));
}

#[test]
fn agent_once_reports_whether_its_usage_was_counted() {
    let mut cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    agent.append("a.log", 500);

    agent.once().succeeds();
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written);

    agent.append("a.log", 50);
    cluster.nodes[0].kill();
    // No node could be reached.
    agent.command("--once --timeout 1s").run().exits(3);
    cluster.restart(0);
    agent.once().succeeds();
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written);

    // The user may only report for its own slave. Another slave's usage is neither counted nor lost.
    let other =
        fs::read_to_string(&agent.config).expect("read").replace(Agent::SLAVE, "AGENT-2").replace("/agent\"", "/two\"");
    fs::write(&agent.config, other).expect("written");
    agent.once().exits(1).prints_to_stderr("not_your_slave");
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written);
}

#[test]
fn copied_agent_state_reports_only_new_bytes() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    let snapshot = cluster.path("snapshot");
    agent.append("a.log", 500);
    agent.once().succeeds();
    copy(&agent.state, &snapshot);
    // There are more copies than a slave has open epochs, so the cluster eventually closes the snapshot's epoch.
    for round in 0..7 {
        let name = format!("{round}.log");
        agent.append(&name, 100 + round);
        let log = agent.once().succeeds().stderr();
        assert_eq!(cluster.used(DEFAULT_POOL), agent.written, "round {round}: {log}");
        assert_eq!(log.contains("another copy of this agent's state"), round > 0, "round {round}: {log}");
        fs::remove_file(agent.logs.join(name)).expect("deleted");
        fs::remove_dir_all(&agent.state).expect("deleted");
        copy(&snapshot, &agent.state);
    }
}

#[test]
fn a_relative_state_directory_is_beside_the_file_and_losing_it_bills_nothing_again() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    let text = fs::read_to_string(&agent.config).expect("read");
    let relative = text.replace(&format!("{}/", agent.state.parent().expect("a directory").display()), "");
    fs::write(&agent.config, relative).expect("written");
    let elsewhere = cluster.path("elsewhere");
    fs::create_dir(&elsewhere).expect("created");

    agent.append("a.log", 500);
    for directory in [&elsewhere, &cluster.path("")] {
        agent.command("--once").current_dir(directory).run().succeeds();
        assert_eq!((cluster.used(DEFAULT_POOL), agent.counted()), (agent.written, Ok(agent.written)));
    }

    let other = elsewhere.join("agent");
    fs::rename(&agent.state, &other).expect("moved");
    let refusal = agent.command("--once").current_dir(&elsewhere).run().exits(2).stderr();
    assert!([&agent.state, &other].iter().all(|path| refusal.contains(&*path.to_string_lossy())), "{refusal}");

    // A flag overrides the file, and names a state that is new.
    agent.append("b.log", 70);
    agent.command("--once --state-dir new").current_dir(&elsewhere).run().succeeds();
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written);
}

#[test]
fn an_agent_with_a_wrong_password_does_not_lock_itself_out() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    agent.append("a.log", 500);
    let password = cluster.path("agent.password");
    fs::write(&password, "changed").expect("written");
    for _ in 0..8 {
        // Exit code 4 means that the agent could not sign in.
        agent.once().exits(4);
    }
    // A running agent also recovers once its password file is corrected.
    agent.start();
    fs::write(&password, "changed again").expect("written");
    wait_for_text("the cluster rejected the login", || agent.log_text());
    fs::write(&password, PASSWORD).expect("written");
    let written = agent.written;
    wait_for("everything is counted", || match agent.counted()? {
        counted if counted == written => Ok(()),
        counted => Err(format!("{counted} of {written}: {}", tail(&agent.log_text()))),
    });
}

#[test]
fn an_agent_fails_over_when_its_configured_node_is_gone() {
    let mut cluster = Cluster::licensed(3);
    let mut agent = Agent::new(&cluster);
    let [first, second, third] = [0, 1, 2].map(|index| cluster.nodes[index].url());
    let text = fs::read_to_string(&agent.config).expect("read");
    let text = text.replace(&format!("[{first:?}, {second:?}, {third:?}]"), &format!("[{third:?}]"));
    assert!(!text.contains(&first), "{text}");
    fs::write(&agent.config, text).expect("written");
    agent.append("a.log", 500);
    agent.once().succeeds();
    cluster.nodes[2].kill();
    agent.append("a.log", 50);
    let log = agent.once().succeeds().stderr();
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written, "{log}");
}

#[test]
fn an_unreadable_password_file_is_reported_as_one_error() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    let password = cluster.path("agent.password");
    fs::remove_file(&password).expect("removed");
    agent.append("a.log", 500);
    agent.once().exits(2).prints_to_stderr(&format!("error: {}: ", password.display())).does_not_print("error: error:");
}

#[test]
fn an_unreadable_directory_is_named_on_the_host_and_in_the_cluster_until_it_is_billed() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    agent.append("a.log", 100);
    agent.once().succeeds();
    agent.append("a.log", 200);

    // Unlike missing permissions, a link to itself also stops root.
    let hidden = cluster.path("hidden");
    fs::rename(&agent.logs, &hidden).expect("renamed");
    std::os::unix::fs::symlink(&agent.logs, &agent.logs).expect("a link");
    let path = agent.logs.display().to_string();
    for output in [agent.once(), agent.status("table")] {
        output.succeeds().prints(&path).prints("let the agent's user read it");
    }
    for command in ["status --all", "statement --period recent", "renewals --period recent"] {
        cluster.run(command).succeeds().prints("cannot read");
    }
    let metrics = || cluster.request(0, "GET", "/metrics", b"").expect("a response").text();
    assert!(metrics().contains(&format!("slave=\"{}\",reason=\"unreadable\",slave_name=", Agent::SLAVE)));

    fs::remove_file(&agent.logs).expect("removed");
    fs::rename(&hidden, &agent.logs).expect("renamed");
    agent.once().succeeds().does_not_print("usage is missing");
    assert_eq!(cluster.used(DEFAULT_POOL), agent.written);
    assert!(!metrics().contains("quartermaster_slave_missing_data{"));
}
