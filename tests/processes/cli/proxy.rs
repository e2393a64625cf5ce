//! Commands, the agent and sources behind an HTTP proxy.

use std::fs;

use quartermaster_testkit::{MockRequest, MockServer, Reaction};

use crate::harness::{ADMIN, Cluster};

/// Starts a proxy that tunnels every `CONNECT` to the first node, whatever host it names.
fn start_proxy(cluster: &Cluster) -> MockServer {
    MockServer::scripted([Reaction::Tunnel(cluster.nodes[0].api)])
}

/// Returns the target and the credentials of each request since the last call, one per line.
fn take_log(proxy: &MockServer) -> String {
    let describe = |request: &MockRequest| format!("{} {:?}\n", request.line(), request.header("proxy-authorization"));
    proxy.take_requests().iter().map(describe).collect()
}

#[test]
fn commands_use_a_proxy_only_if_it_is_set_explicitly() {
    let cluster = Cluster::encrypted();
    let proxy = start_proxy(&cluster);
    let url = format!("http://ann:s%40cret@{}", proxy.address);
    let credentials = format!("--ca operator/ca.pem --user {ADMIN} --password-file password");
    let options = format!("--addr {} {credentials}", cluster.nodes[0].url());
    let requests = |line: &str, variables: &[(&str, &str)]| {
        cluster.anonymous(line).envs(variables).run().succeeds();
        take_log(&proxy)
    };
    let list = format!("pool list {options}");
    assert_eq!(requests(&list, &[("HTTPS_PROXY", &url), ("https_proxy", &url), ("ALL_PROXY", &url)]), "");
    assert_eq!(requests(&list, &[("QUARTERMASTER_PROXY", &url), ("NO_PROXY", "127.0.0.1")]), "");
    let head = requests(&list, &[("QUARTERMASTER_PROXY", &url)]);
    // `printf ann:s@cret | base64`
    assert!(head.starts_with("CONNECT 127.0.0.1:") && head.contains("Basic YW5uOnNAY3JldA=="), "{head}");

    assert_ne!(requests(&format!("login {options} --proxy {url}"), &[]), "");
    assert_ne!(requests("pool list", &[]), "", "the context has the proxy");
    assert_eq!(requests("pool list --proxy=", &[]), "");

    // The proxy resolves the name, and the node's certificate is still verified.
    let output =
        cluster.anonymous(&format!("pool list --addr https://node.invalid:8089 {credentials} --proxy {url}")).run();
    let error = output.stderr();
    assert!(take_log(&proxy).starts_with("CONNECT node.invalid:8089 "), "{error}");
    assert!(error.contains("certificate") && error.contains(&format!("proxy {}", proxy.address)), "{error}");
    assert!(!error.contains("cret"), "{error}");

    for invalid in ["socks5://ann:secret@127.0.0.1:1", "http://ann:secret@127.0.0.1:x", "http://127.0.0.1:1/proxy.pac"]
    {
        let output = cluster.anonymous(&format!("{list} --proxy {invalid}")).run();
        let error = output.stderr();
        assert!(output.code() == Some(2) && error.contains("invalid proxy") && !error.contains("secret"), "{error}");
    }
}

#[test]
fn the_agent_and_each_source_have_their_own_proxy() {
    let cluster = Cluster::encrypted();
    let [for_cluster, for_source] = [(); 2].map(|()| start_proxy(&cluster));
    let node = cluster.nodes[0].url();
    let config = format!(
        "state_dir = 'state'\naddr = ['{node}']\nca = 'operator/ca.pem'\nuser = '{ADMIN}'\npassword_file = 'password'\n\
         proxy = 'http://{}'\n\
         [[watch]]\npath = 'app.log'\n\
         [[source]]\nname = 'far'\nkind = 'elastic'\nurl = 'https://far.invalid:9200'\nca = 'operator/ca.pem'\nproxy = '{}'\n",
        for_cluster.address, for_source.address
    );
    fs::write(cluster.path("agent.toml"), config).unwrap();
    fs::write(cluster.path("app.log"), "one line\n").unwrap();
    let output = cluster.anonymous("agent --config agent.toml --once").run();
    let [to_cluster, to_source] = [for_cluster, for_source].map(|proxy| take_log(&proxy));
    assert!(to_cluster.contains("CONNECT 127.0.0.1:") && !to_cluster.contains("far.invalid"), "{output:?}");
    assert!(to_source.contains("CONNECT far.invalid:9200 ") && !to_source.contains("127.0.0.1"), "{output:?}");
    let status = cluster.anonymous("agent status --state-dir state -o json").run();
    let status = status.json();
    assert_eq!(status["counted_bytes"], 9, "{output:?}");
}
