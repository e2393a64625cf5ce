//! Prepares the build of the binary.

use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

/// The files that a node serves unchanged, beside the pages of the manual.
const DOWNLOADS: [&str; 9] = [
    "grafana/dashboards/cluster.json",
    "grafana/dashboards/licenses.json",
    "grafana/dashboards/nodes.json",
    "grafana/dashboards/seats.json",
    "grafana/dashboards/volume.json",
    "prometheus/alertmanager.mail.yml",
    "prometheus/alertmanager.slack.yml",
    "prometheus/alertmanager.tmpl",
    "prometheus/alerts.rules.yml",
];

fn main() {
    choose_linker();
    generate_manual();
}

/// Applies the tests' choices for linking the binary. RUSTFLAGS would recompile every dependency.
///
/// `QM_LINKER` names a linker, such as `bfd`. `QM_NO_PIE=1` gives an unoptimized binary a fixed address. That saves half a
/// million relocations, which are a third of the cost of each of the tests' commands.
fn choose_linker() {
    println!("cargo::rerun-if-env-changed=QM_LINKER");
    if let Ok(linker) = env::var("QM_LINKER") {
        println!("cargo::rustc-link-arg-bins=-fuse-ld={linker}");
    }

    println!("cargo::rerun-if-env-changed=QM_NO_PIE");
    let is_set = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    if is_set("QM_NO_PIE", "1") && is_set("PROFILE", "debug") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

/// Turns `docs/SUMMARY.md` and `docs/redirects.txt` into the `Manual` that `src/main.rs` embeds.
fn generate_manual() {
    let mut paths = BTreeSet::from(["docs/SUMMARY.md".to_owned()]);

    let summary = read("docs/SUMMARY.md");
    let mut contents = Vec::new();
    let mut part = "";
    for line in summary.lines().filter(|line| !line.is_empty()) {
        if let Some(heading) = line.strip_prefix("# ") {
            part = heading;
            continue;
        }

        let link = line.strip_circumfix("- [", ')').and_then(|link| link.split_once("]("));
        let (title, target) = link.unwrap_or_else(|| panic!("expected `- [TITLE](PATH)` in docs/SUMMARY.md: {line}"));
        let path = target.strip_prefix("../").map_or_else(|| format!("docs/{target}"), str::to_owned);
        contents.push(format!("ManualEntry {{ part: {part:?}, title: {title:?}, path: {path:?} }}"));
        paths.insert(path);
    }

    let table = read("docs/redirects.txt");
    let mut redirects = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (old, new) =
            line.split_once(' ').unwrap_or_else(|| panic!("expected `OLD NEW` in docs/redirects.txt: {line}"));
        redirects.push((old, new));
        // An old address must also work if its text has left the table of contents.
        paths.insert(new.split('#').next().unwrap_or(new).to_owned());
    }

    let root = r#"env!("CARGO_MANIFEST_DIR"), "/""#;
    let embed = |path: &str| format!("({path:?}, include_str!(concat!({root}, {path:?})))");
    let files: Vec<String> = paths.iter().map(String::as_str).map(embed).collect();
    let code = format!(
        "Manual {{ contents: &[{}], files: &[{}], downloads: &[{}], redirects: &{redirects:?}, \
         screenshot: include_bytes!(concat!({root}, \"docs/console.png\")) }}",
        contents.join(",\n"),
        files.join(",\n"),
        DOWNLOADS.map(embed).join(",\n"),
    );

    let out = env::var_os("OUT_DIR").expect("cargo sets OUT_DIR");
    fs::write(Path::new(&out).join("manual.rs"), code).expect("cannot write manual.rs");
}

fn read(path: &str) -> String {
    println!("cargo::rerun-if-changed={path}");
    fs::read_to_string(path).unwrap_or_else(|error| panic!("cannot read {path}: {error}"))
}
