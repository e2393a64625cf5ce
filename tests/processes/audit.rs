//! Signed checkpoints and reports, before and after a restore.

use std::fs;
use std::process::{Command, Output};

use super::backups::{go_on, restore};
use super::harness::{Cluster, offline};
use super::node::binary;

#[track_caller]
pub(super) fn says(output: &Output, code: i32, words: &str) {
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.code() == Some(code) && text.contains(words), "{}: {text}", output.status);
}

#[test]
fn only_checkpoints_from_before_the_backup_verify_after_a_restore() {
    let mut cluster = Cluster::licensed(1);
    let [ca, early, late, backup, report] = ["operator/ca.pem", "early", "late", "backup", "report.tar"]
        .map(|name| cluster.path(name).to_string_lossy().into_owned());
    cluster.report("S1", 5);
    fs::write(&early, cluster.cli(&["journal", "checkpoint"]).stdout).expect("written");
    says(&cluster.cli(&["backup", "save", &backup]), 0, "saved");
    cluster.report("S1", 7);
    // as Windows PowerShell redirects it
    let text = String::from_utf8_lossy(&cluster.cli(&["journal", "checkpoint"]).stdout).replace('\n', "\r\n");
    fs::write(&late, format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>())
        .expect("written");
    says(&cluster.cli(&["journal", "verify", "--ca", &ca, "--checkpoint", &late]), 0, "unchanged");

    cluster.nodes[0].kill();
    let node = cluster.new_node("r1");
    let data = node.data.to_string_lossy().into_owned();
    says(&restore(&cluster, backup.as_ref(), &node).output().expect("it runs"), 0, "");
    go_on(&mut cluster, node);
    (0..5).for_each(|_| cluster.report("S2", 1));
    says(&cluster.cli(&["report", "make", "--ca", &ca, "--out", &report]), 0, "the cluster was restored");
    says(&cluster.cli(&["report", "make", "--out", &report]), 2, "exists");
    let verdicts = [(&early, 0, "Verdict"), (&late, 6, "differ from those that were signed")];
    for (file, code, words) in verdicts {
        says(&cluster.cli(&["journal", "verify", "--ca", &ca, "--checkpoint", file]), code, words);
    }
    cluster.nodes[0].stop();
    for (file, code, words) in verdicts {
        says(&offline(&["journal", "verify", "--data-dir", &data, "--ca", &ca, "--checkpoint", file]), code, words);
        says(&offline(&["report", "verify", &report, "--ca", &ca, "--checkpoint", file]), code, words);
    }
    says(&offline(&["report", "verify", &backup, "--ca", &ca]), 6, "not a true-up report");
    let piped = |file: &str| {
        let input = fs::File::open(file).expect("a file");
        Command::new(binary()).args(["report", "verify", "-", "--ca", &ca]).stdin(input).output().expect("it runs")
    };
    says(&piped(&report), 0, "good");
    says(&piped("/dev/zero"), 6, "not a true-up report");
    fs::File::options().write(true).open(&report).and_then(|file| file.set_len(8 << 30)).expect("a hole");
    says(&offline(&["report", "verify", &report, "--ca", &ca]), 6, "the archive's headers or padding were modified");
}
