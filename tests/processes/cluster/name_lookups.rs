//! Nodes and commands whose name lookups are slow or fail. A preloaded library stands in for the name servers.

use std::fs;

use quartermaster_testkit::{Command, wait_for};
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

/// Resolves `localhost` and names that end in `.test` to 127.0.0.1. The file `$NAMES_MODE` says whether that is slow or
/// fails, or lists up to two addresses to use instead.
const LIBRARY: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!host || !(strstr(host, ".test") || !strcmp(host, "localhost"))) return real(host, service, hints, found);
    char mode[16] = "", second[16] = "";
    FILE *file = fopen(getenv("NAMES_MODE"), "r");
    fscanf(file, "%15s %15s", mode, second);
    fclose(file);
    if (*mode == 's') sleep(5);
    if (*mode == 'f') return EAI_AGAIN;
    int error = real(*mode == '1' ? mode : "127.0.0.1", service, hints, found);
    return error || !*second ? error : real(second, service, hints, &(*found)->ai_next);
}
"#;

/// Compiles the library, and returns the variables that load it.
pub(crate) fn name_servers(cluster: &Cluster) -> Vec<(&'static str, String)> {
    let [source, library, mode] = ["names.c", "names.so", "names.mode"].map(|name| cluster.path(name));
    fs::write(&source, LIBRARY).expect("written");
    cluster.in_folder(Command::new("cc")).args("-shared -fPIC -o names.so names.c -ldl").run().succeeds();
    set_lookups(cluster, "working");
    vec![("LD_PRELOAD", library.display().to_string()), ("NAMES_MODE", mode.display().to_string())]
}

pub(crate) fn set_lookups(cluster: &Cluster, mode: &str) {
    fs::write(cluster.path("names.mode"), mode).expect("written");
}

pub(crate) fn restart_and_write(cluster: &mut Cluster) {
    cluster.kill_all();
    cluster.start_all();
    (0..cluster.nodes.len()).for_each(|index| cluster.wait_ready(index));
    cluster.write("PUT", "/api/v1/roles/reader", &json!({"rights": ["view"]}));
}

/// Waits until `status` is healthy and has these words so many times.
fn wait_for_status(cluster: &Cluster, words: &str, times: usize) {
    wait_for(words, || {
        // If the machine's disk is nearly full, the warnings about that take three rows of the short list.
        let output = cluster.run("status --all");
        let fits = output.is_success() && output.stdout().matches(words).count() == times;
        if fits { Ok(()) } else { Err(format!("{output:?}")) }
    });
}

#[test]
fn a_cluster_restarts_and_serves_while_lookups_are_slow_or_fail() {
    let mut cluster = Cluster::start(3);
    let environment = name_servers(&cluster);
    cluster.nodes.iter_mut().for_each(|node| node.environment.clone_from(&environment));
    restart_and_write(&mut cluster);
    for node in &cluster.nodes {
        let (id, peer) = (node.id.to_string(), format!("peer{}.test:{}", node.id, node.peer.port()));
        cluster.run(&format!("cluster update {id} --peer {peer}")).succeeds();
    }

    // This imitates one dead name server out of two, before any address has been saved.
    cluster.kill_all();
    cluster.nodes.iter().for_each(|node| drop(fs::remove_file(node.data.join("addresses.toml"))));
    set_lookups(&cluster, "slow");
    restart_and_write(&mut cluster);
    wait_for_status(&cluster, "takes more than 2 s", 3);
    for node in &cluster.nodes {
        wait_for("the addresses are saved", || {
            let saved = fs::read_to_string(node.data.join("addresses.toml")).unwrap_or_default();
            if saved.matches(r#".test" = ["127.0.0.1"]"#).count() == 2 { Ok(()) } else { Err(saved) }
        });
    }

    set_lookups(&cluster, "failing");
    restart_and_write(&mut cluster);
    wait_for_status(&cluster, "Temporary failure in name resolution", 3);
    cluster.nodes[0].wait_for_log("Temporary failure in name resolution");

    set_lookups(&cluster, "working");
    wait_for_status(&cluster, "name servers", 0);
    cluster.nodes[0].wait_for_log("a peer's host name resolves again");
}

#[test]
fn a_command_waits_for_a_slow_lookup_and_reports_a_failed_one() {
    let cluster = Cluster::start(1);
    let environment = name_servers(&cluster);
    let address = format!("http://node.test:{}", cluster.nodes[0].metrics.port());
    let probe = |mode| {
        set_lookups(&cluster, mode);
        quartermaster(&format!("health livez --addr {address}")).envs(&environment).run()
    };
    let (slow, failing) = (probe("slow"), probe("failing"));
    slow.succeeds();
    let printed = failing.stderr();
    assert!(!failing.is_success() && printed.contains("cannot resolve node.test: Temporary failure"), "{failing:?}");
}
