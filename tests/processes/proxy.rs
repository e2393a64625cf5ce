//! Commands, the agent and sources behind an HTTP proxy.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use super::harness::{ADMIN, Cluster};
use super::node::binary;

/// A proxy that tunnels every `CONNECT` to one node, whatever host it names.
struct Proxy {
    address: SocketAddr,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    fn start(cluster: &Cluster) -> Proxy {
        let node: SocketAddr = cluster.nodes[0].url().trim_start_matches("https://").parse().expect("an address");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let proxy = Proxy { address: listener.local_addr().expect("an address"), heads: Arc::default() };
        let heads = Arc::clone(&proxy.heads);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let heads = Arc::clone(&heads);
                thread::spawn(move || tunnel(client, node, &heads));
            }
        });
        proxy
    }

    /// Returns the requests that have arrived since the last call.
    fn take_requests(&self) -> String {
        std::mem::take(&mut *self.heads.lock().expect("not poisoned")).concat()
    }
}

fn tunnel(mut client: TcpStream, node: SocketAddr, heads: &Mutex<Vec<String>>) -> io::Result<()> {
    let mut from_client = BufReader::new(client.try_clone()?);
    let mut head = String::new();
    while from_client.read_line(&mut head)? > "\r\n".len() {}
    heads.lock().expect("not poisoned").push(head);
    let mut to_node = TcpStream::connect(node)?;
    let mut from_node = to_node.try_clone()?;
    client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
    thread::spawn(move || io::copy(&mut from_node, &mut client));
    io::copy(&mut from_client, &mut to_node)?;
    to_node.shutdown(Shutdown::Both)
}

fn run(cluster: &Cluster, line: &str, variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", cluster.folder.path()).envs(variables.iter().copied());
    command.args(line.split(' ')).current_dir(cluster.folder.path()).stdin(Stdio::null());
    command.output().expect("the binary under test runs")
}

#[test]
fn commands_use_a_proxy_only_if_it_is_set_explicitly() {
    let cluster = Cluster::encrypted();
    let proxy = Proxy::start(&cluster);
    let url = format!("http://ann:s%40cret@{}", proxy.address);
    let credentials = format!("--ca operator/ca.pem --user {ADMIN} --password-file password");
    let options = format!("--addr {} {credentials}", cluster.nodes[0].url());
    let requests = |line: &str, variables: &[(&str, &str)]| {
        let output = run(&cluster, line, variables);
        assert!(output.status.success(), "{line}: {output:?}");
        proxy.take_requests()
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
    let output = run(&cluster, &format!("pool list --addr https://node.invalid:8089 {credentials} --proxy {url}"), &[]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(proxy.take_requests().starts_with("CONNECT node.invalid:8089 "), "{error}");
    assert!(error.contains("certificate") && error.contains(&format!("proxy {}", proxy.address)), "{error}");
    assert!(!error.contains("cret"), "{error}");

    for invalid in ["socks5://ann:secret@127.0.0.1:1", "http://ann:secret@127.0.0.1:x", "http://127.0.0.1:1/proxy.pac"]
    {
        let output = run(&cluster, &format!("{list} --proxy {invalid}"), &[]);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(2) && error.contains("invalid proxy") && !error.contains("secret"),
            "{error}"
        );
    }
}

#[test]
fn the_agent_and_each_source_have_their_own_proxy() {
    let cluster = Cluster::encrypted();
    let [for_cluster, for_source] = [(); 2].map(|()| Proxy::start(&cluster));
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
    let output = run(&cluster, "agent --config agent.toml --once", &[]);
    let [to_cluster, to_source] = [for_cluster, for_source].map(|proxy| proxy.take_requests());
    assert!(to_cluster.contains("CONNECT 127.0.0.1:") && !to_cluster.contains("far.invalid"), "{output:?}");
    assert!(to_source.contains("CONNECT far.invalid:9200 ") && !to_source.contains("127.0.0.1"), "{output:?}");
    let status = run(&cluster, "agent status --state-dir state -o json", &[]);
    let status: serde_json::Value = serde_json::from_slice(&status.stdout).unwrap();
    assert_eq!(status["counted_bytes"], 9, "{output:?}");
}
