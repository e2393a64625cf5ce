//! Builds the start command that is shown to the user after a new node's data directory or prepared file has been created.
//!
//! The node's public addresses determine the settings that it needs, such as where to listen. Those that differ from
//! the defaults are shown as flags of `serve`, or as lines for the configuration of the systemd service. *Plain* means
//! without TLS.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use quartermaster_client::{host_of, port_of};
use quartermaster_presentation::health::quoted;
use quartermaster_server::node::listen_ip;
use quartermaster_system::identity::{PreparedNode, TicketMember};

use super::lookup::peer_host;

/// The data directory, the settings and the prepared file of the packaged service.
const SERVICE_DATA: &str = "/var/lib/quartermaster";
const SERVICE_CONFIG: &str = "/etc/quartermaster/quartermaster.toml";
const SERVICE_PREPARED: &str = "/etc/quartermaster/prepared.node";
/// Directories that may hold the systemd unit, whether it came from the package or the tarball or was written by hand.
const UNITS: [&str; 4] =
    ["/usr/lib/systemd/system", "/lib/systemd/system", "/usr/local/lib/systemd/system", "/etc/systemd/system"];
/// The ports that `serve` and the service listen on unless told otherwise.
const API_PORT: u16 = 8089;
const PEER_PORT: u16 = 8090;
const PORTS: [(&str, u16); 2] = [("listen", API_PORT), ("peer_listen", PEER_PORT)];

/// The addresses and data directory of a new node.
#[derive(Debug, Clone, Copy)]
pub(super) struct NewNode<'a> {
    pub(super) data_dir: &'a Path,
    /// The node's address for other nodes.
    pub(super) peer: &'a str,
    /// The node's URL for clients.
    pub(super) api: &'a str,
    /// True if nodes connect to each other without TLS.
    pub(super) plain_peers: bool,
}

/// A setting of `serve`.
struct Setting {
    key: &'static str,
    /// The address to listen on, or `None` for a switch that is turned on.
    address: Option<SocketAddr>,
}

impl Setting {
    fn listener(key: &'static str, address: SocketAddr) -> Setting {
        Setting { key, address: Some(address) }
    }

    fn switch(key: &'static str) -> Setting {
        Setting { key, address: None }
    }
}

impl NewNode<'_> {
    /// Returns instructions for starting the node so that it is reachable at its addresses.
    pub(super) fn next_step(self) -> String {
        let has_unit = || UNITS.iter().any(|dir| Path::new(dir).join("quartermaster.service").exists());
        if self.data_dir == Path::new(SERVICE_DATA) && has_unit() {
            self.start_service(rustix::process::geteuid().is_root())
        } else {
            self.serve()
        }
    }

    fn serve(self) -> String {
        format!("now: {}", self.serve_command(None))
    }

    /// Returns the command that runs the node without systemd, from its `prepared` file if it has one.
    pub(super) fn serve_command(self, prepared: Option<&Path>) -> String {
        let is_default =
            |key, address: SocketAddr| address.ip() == Ipv4Addr::LOCALHOST && PORTS.contains(&(key, address.port()));

        let mut command = format!("quartermaster serve --data-dir {}", quoted(&self.data_dir.to_string_lossy()));
        if let Some(file) = prepared {
            command += &format!(" --prepared {}", quoted(&file.to_string_lossy()));
        }
        for Setting { key, address } in self.settings() {
            if address.is_none_or(|address| !is_default(key, address)) {
                command += &format!(" --{}", key.replace('_', "-"));
                command += &address.map_or_default(|address| format!(" {address}"));
            }
        }
        command
    }

    /// Returns instructions for the packaged service, including the settings that its configuration lacks.
    fn start_service(self, is_root: bool) -> String {
        let missing = self.missing_service_settings();
        let first_step = if missing.is_empty() {
            "now".to_owned()
        } else {
            format!("set {} in {SERVICE_CONFIG}, then", missing.join(", "))
        };
        let chown = if is_root { format!("chown -R quartermaster: {SERVICE_DATA} && ") } else { String::new() };
        format!("{first_step}: {chown}systemctl enable --now quartermaster")
    }

    /// Returns the lines that the packaged configuration lacks.
    fn missing_service_settings(self) -> Vec<String> {
        let settings = self.settings();
        // The only settings without an address are the switches that turn TLS off.
        let is_plain = settings.iter().any(|setting| setting.address.is_none());

        // A setting can be omitted if the packaged configuration covers it. That listens on the default ports of all
        // IPv4 addresses, which includes loopback. Without TLS, however, the node must listen on loopback only.
        let is_covered_by_package = |setting: &Setting| {
            let Some(address) = setting.address else { return false };
            let ip_suits = address.ip() == Ipv4Addr::UNSPECIFIED || (address.is_ipv4() && !is_plain);
            ip_suits && PORTS.contains(&(setting.key, address.port()))
        };
        settings.iter().filter(|setting| !is_covered_by_package(setting)).map(Setting::to_string).collect()
    }

    /// Returns the settings that make the node reachable at its addresses.
    fn settings(self) -> Vec<Setting> {
        let (peer_host, peer_port) = self.peer.rsplit_once(':').unwrap_or((self.peer, ""));
        let plain_http = self.api.trim_start().starts_with("http:");
        let api_host = host_of(self.api).unwrap_or_default();
        let api = listen(&api_host, port_of(self.api).unwrap_or(API_PORT), plain_http);
        let peer = listen(peer_host, peer_port.parse().unwrap_or(PEER_PORT), self.plain_peers);
        let mut settings = vec![Setting::listener("listen", api), Setting::listener("peer_listen", peer)];

        // A node on loopback with an address or ports other than the default probably shares its machine with other
        // nodes. Their default metrics addresses would collide, so its metrics port is one above the higher of its API
        // and peer ports.
        let metrics_ip = if api.is_ipv4() { api.ip() } else { Ipv4Addr::LOCALHOST.into() };
        let is_default = metrics_ip == Ipv4Addr::LOCALHOST && (api.port(), peer.port()) == (API_PORT, PEER_PORT);
        if api.ip().is_loopback() && peer.ip().is_loopback() && !is_default {
            let port = api.port().max(peer.port()).saturating_add(1);
            settings.push(Setting::listener("metrics_listen", (metrics_ip, port).into()));
        }

        if plain_http {
            settings.push(Setting::switch("plain_http"));
        }
        if self.plain_peers {
            settings.push(Setting::switch("plain_peers"));
        }
        settings
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            Some(address) => write!(out, "{} = \"{address}\"", self.key),
            None => write!(out, "{} = true", self.key),
        }
    }
}

/// Returns the listen address for a node that others reach at `host`. Without TLS it must be loopback. Otherwise it is
/// all addresses, because `host` may belong to a router in front of the machine, and local clients use loopback.
fn listen(host: &str, port: u16, is_plain: bool) -> SocketAddr {
    let ip = listen_ip(host.trim_matches(['[', ']']));
    SocketAddr::new(if is_plain && !ip.is_loopback() { Ipv4Addr::LOCALHOST.into() } else { ip }, port)
}

/// Returns the command that starts a new node from the file that `cluster prepare` has written. On another machine, it
/// expects a copy of that file in the working directory.
pub(super) fn serve_prepared(file: &Path, prepared: &PreparedNode) -> String {
    let TicketMember { name, peer, api, .. } = prepared.own();
    let is_local = host_of(api).is_ok_and(|host| listen_ip(&host).is_loopback());
    let file = if is_local { file } else { file.file_name().map_or(file, Path::new) };
    NewNode { data_dir: Path::new(&format!("data-{name}")), peer, api, plain_peers: false }.serve_command(Some(file))
}

/// Returns an indented command that installs a prepared file for the packaged service, and starts a new node. A comment
/// before it names any settings that the node needs first.
///
/// The file travels through standard input, so that no stray copy of its keys stays on the node. It goes to the host of
/// the peer address, because that of the API may be a load balancer.
pub(super) fn install_prepared(file: &Path, prepared: &PreparedNode) -> String {
    let TicketMember { peer, api, .. } = prepared.own();
    let is_renewal = prepared.ticket.secret.reveal().is_empty();

    // A running node loads new certificates by itself.
    let next = if is_renewal { "sync" } else { "systemctl enable --now quartermaster" };
    // The Rust coreutils cannot install from a pipe over an existing file, so an empty file gets its permissions first.
    // The umask keeps others from opening it before then.
    let create = format!("umask 077 && install -m 640 -g quartermaster /dev/null {SERVICE_PREPARED}");
    let command = format!(
        "  ssh {} '{create} && cat > {SERVICE_PREPARED} && {next}' < {}",
        quoted(&format!("root@{}", peer_host(peer))),
        quoted(&file.to_string_lossy())
    );

    let node = NewNode { data_dir: Path::new(SERVICE_DATA), peer, api, plain_peers: false };
    let missing = node.missing_service_settings();
    if is_renewal || missing.is_empty() {
        return command;
    }
    format!("  # first set {} in {SERVICE_CONFIG} on this node:\n{command}", missing.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node<'a>(data_dir: &'a str, peer: &'a str, api: &'a str) -> NewNode<'a> {
        NewNode { data_dir: Path::new(data_dir), peer, api, plain_peers: false }
    }

    #[test]
    fn a_node_listens_where_it_is_reached() {
        for (peer, api, flags) in [
            ("127.0.0.1:8090", "https://127.0.0.1:8089", ""),
            ("localhost:8090", "https://localhost:8089", ""),
            ("10.0.0.11:8090", "https://10.0.0.11:8089", " --listen 0.0.0.0:8089 --peer-listen 0.0.0.0:8090"),
            ("n1.example:9", "https://n1.example", " --listen 0.0.0.0:443 --peer-listen 0.0.0.0:9"),
            ("[2001:db8::1]:8090", "https://[2001:db8::1]:8089", " --listen [::]:8089 --peer-listen [::]:8090"),
            (
                "127.0.0.1:8093",
                "http://127.0.0.1:8092",
                " --listen 127.0.0.1:8092 --peer-listen 127.0.0.1:8093 --metrics-listen 127.0.0.1:8094 --plain-http",
            ),
            (
                "127.0.0.2:8090",
                "https://127.0.0.2:8089",
                " --listen 127.0.0.2:8089 --peer-listen 127.0.0.2:8090 --metrics-listen 127.0.0.2:8091",
            ),
            ("n1:8090", "http://n1:8089", " --peer-listen 0.0.0.0:8090 --plain-http"),
        ] {
            assert_eq!(node("n1", peer, api).serve(), format!("now: quartermaster serve --data-dir n1{flags}"));
        }
        let plain = NewNode { plain_peers: true, ..node("it's n1", "127.0.0.1:8090", "https://127.0.0.1:8089") };
        assert_eq!(plain.serve(), r"now: quartermaster serve --data-dir 'it'\''s n1' --plain-peers");
    }

    #[test]
    fn the_service_starts_with_the_package_s_settings_where_they_suit() {
        let start = "systemctl enable --now quartermaster";
        let usual = node(SERVICE_DATA, "n1.example:8090", "https://n1.example:8089");
        assert_eq!(usual.start_service(false), format!("now: {start}"));
        assert_eq!(usual.start_service(true), format!("now: chown -R quartermaster: {SERVICE_DATA} && {start}"));
        let other = node(SERVICE_DATA, "n1.example:8090", "https://n1.example:443");
        let set = format!("set listen = \"0.0.0.0:443\" in {SERVICE_CONFIG}, then: {start}");
        assert_eq!(other.start_service(false), set);
        let plain = node(SERVICE_DATA, "127.0.0.1:8090", "http://127.0.0.1:8089").start_service(false);
        assert!(plain.starts_with("set listen = \"127.0.0.1:8089\"") && plain.contains("plain_http = true"), "{plain}");
    }
}
