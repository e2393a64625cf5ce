//! Signed checkpoints and reports, before and after a restore.

use std::fs;

use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::storage::backups::{continue_with, restore};

#[test]
fn only_checkpoints_from_before_the_backup_verify_after_a_restore() {
    let mut cluster = Cluster::licensed(1);
    let [ca, early, late, backup, report] = ["operator/ca.pem", "early", "late", "backup", "report.tar"]
        .map(|name| cluster.path(name).to_string_lossy().into_owned());
    cluster.report("S1", 5);
    fs::write(&early, cluster.run("journal checkpoint").stdout()).expect("written");
    cluster.run(&format!("backup save {backup}")).succeeds().prints("saved");
    cluster.report("S1", 7);
    // Windows PowerShell writes redirected output as UTF-16, with a byte-order mark and CRLF.
    let text = cluster.run("journal checkpoint").stdout().replace('\n', "\r\n");
    fs::write(&late, format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>())
        .expect("written");
    cluster.run(&format!("journal verify --ca {ca} --checkpoint {late}")).succeeds().prints("unchanged");

    cluster.nodes[0].kill();
    let node = cluster.new_node("r1");
    let data = node.data.to_string_lossy().into_owned();
    restore(&cluster, backup.as_ref(), &node).run().succeeds();
    continue_with(&mut cluster, node);
    (0..5).for_each(|_| cluster.report("S2", 1));
    cluster.run(&format!("report make --ca {ca} --out {report}")).succeeds().prints("the cluster was restored");
    cluster.run(&format!("report make --out {report}")).exits(2).prints("exists");
    let verdicts = [(&early, 0, "Verdict"), (&late, 6, "differ from those that were signed")];
    for (file, code, words) in verdicts {
        cluster.run(&format!("journal verify --ca {ca} --checkpoint {file}")).exits(code).prints(words);
    }
    cluster.nodes[0].stop();
    for (file, code, words) in verdicts {
        quartermaster(&format!("journal verify --data-dir {data} --ca {ca} --checkpoint {file}"))
            .run()
            .exits(code)
            .prints(words);
        quartermaster(&format!("report verify {report} --ca {ca} --checkpoint {file}")).run().exits(code).prints(words);
    }
    quartermaster(&format!("report verify {backup} --ca {ca}")).run().exits(6).prints("not a true-up report");
    let piped =
        |file: &str| quartermaster("report verify - --ca").arg(&ca).stdin(fs::File::open(file).expect("a file")).run();
    piped(&report).succeeds().prints("good");
    piped("/dev/zero").exits(6).prints("not a true-up report");
    fs::File::options().write(true).open(&report).and_then(|file| file.set_len(8 << 30)).expect("a hole");
    quartermaster(&format!("report verify {report} --ca {ca}"))
        .run()
        .exits(6)
        .prints("the archive's headers or padding were modified");
}
