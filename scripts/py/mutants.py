"""scripts/campaign mutants: puts known bugs back, one at a time, and sees the tests find each of them.

Every bug is one that lost data, doubled it or let somebody in elsewhere. It is put into a copy of the committed tree; the
tests named beside it must fail. A bug that nobody finds, or whose place is gone, fails the campaign. `--places` only looks
whether each still has its place: the gate does.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

PROJECT = Path(__file__).resolve().parents[2]
TEST_SECONDS = 1500


class Mutant(NamedTuple):
    """A bug: in `file`, `right` becomes `wrong`; `tests` are cargo test's arguments, each list a run of its own."""

    name: str
    file: str
    right: str
    wrong: str
    tests: list


PURE = ["--test", "rules", "--test", "in_memory"]
LOG = ["--lib", "--", "log", "--skip", "partitions"]
# The simulator's random scenarios alone, without the hand-written ones.
SEEDS = ["--lib", "tests::partitions::seeds::no_seed"]
SEED_COUNT = 120
SCANNER = ["--lib", "--", "tests::tailer::", "tests::race::", "tests::edits::"]
HOSTS = ["--test", "hosts", "every_seed_bills"]

MUTANTS = [
    Mutant(
        "a clone keeps the id of its template",
        "crates/agent/src/agent/identity.rs",
        "if differs && names_a_machine(&host) {",
        "if false && differs && names_a_machine(&host) {",
        [["--test", "hosts", "fleet::pools_get"]],
    ),
    Mutant(
        "a repeated notice reopens the days that were settled",
        "crates/core/src/domain/accounting/notice.rs",
        ".map(|stored| stored.settled.clone())",
        ".map(|_| BTreeSet::new())",
        [["--test", "in_memory", "missing_data::"]],
    ),
    Mutant(
        "an empty first scrape is a baseline",
        "crates/agent/src/counter/increase.rs",
        "!scrape.series.is_empty() || resets_when_missing",
        "true || resets_when_missing",
        [["--lib", "tests::exporter::"]],
    ),
    Mutant(
        "the first problems by name are listed instead of the worst",
        "crates/core/src/projection/status/messages/ranking.rs",
        "        self.candidates.sort_by_key(|candidate| Reverse(candidate.urgency));\n",
        "",
        [["--test", "in_memory", "ranking::"]],
    ),
    Mutant(
        "the forecast assumes that a runaway pool stops tonight",
        "crates/core/src/projection/status/forecast.rs",
        "if is_over_today && was_over_yesterday(state, pool) {",
        "if false && was_over_yesterday(state, pool) {",
        [["--test", "in_memory", "trends::"]],
    ),
    Mutant(
        "a report that is sent again counts twice",
        "crates/core/src/domain/usage/sequence.rs",
        "    } else {\n        SequenceStatus::Counted\n    }",
        "    } else {\n        SequenceStatus::New\n    }",
        [PURE],
    ),
    Mutant(
        "remembered report ids are not in the checkpoint",
        "crates/core/src/domain/stored/checkpoint.rs",
        "chunked(state.report_ids.by_time().iter(),",
        "chunked(state.report_ids.by_time().iter().take(0),",
        [PURE],
    ),
    Mutant(
        "a checkpoint counts before the rows up to it are on disk",
        "crates/replica/src/store/checkpoint.rs",
        "        self.db.flush()?;\n        let _checkpoint_names",
        "        let _checkpoint_names",
        [["--lib", "store::"]],
    ),
    Mutant(
        "polling the peers holds a state from one second to the next",
        "crates/replica/src/node/report.rs",
        "        shared.peer_reports.begin_poll(&nodes);\n",
        "        let _held = shared.published.newest();\n"
        "        shared.peer_reports.begin_poll(&nodes);\n",
        [["--lib", "tests::cluster::"]],
    ),
    Mutant(
        "a write holds the view that let it in",
        "crates/api/src/submit.rs",
        "        self.view = None;\n",
        "",
        [PURE],
    ),
    Mutant(
        "the published state is held while it changes",
        "crates/replica/src/read/published_state.rs",
        "                *held = Arc::default();\n",
        "",
        [["--lib", "read::published_state"]],
    ),
    Mutant(
        "a segment of the write-ahead log is written over before a database file has its entries",
        "crates/replica/src/log/writer.rs",
        "            self.flush(LogDb::flush)?;\n            self.release_flushed();\n",
        "            self.release_flushed();\n",
        [LOG],
    ),
    Mutant(
        "entries before the last record of the write-ahead log are forgotten",
        "crates/replica/src/log/recovery.rs",
        "            truncate_cache(&mut view.cache, index);\n",
        "            view.cache.truncate(None);\n",
        [LOG],
    ),
    Mutant(
        "truncated entries come back from the write-ahead log",
        "crates/replica/src/log/recovery.rs",
        "        truncate_cache(&mut view.cache, end);\n",
        "",
        [LOG],
    ),
    Mutant(
        "a vote is in the write-ahead log before the database has synced it",
        "crates/replica/src/log/writer.rs",
        "            self.sync(values)?;\n",
        "            let _ = values;\n",
        [LOG],
    ),
    Mutant(
        "entries in older segments of the write-ahead log are forgotten",
        "crates/replica/src/store/wal.rs",
        "found.split_off(gap.map_or(0, |before| before + 1))",
        "found.split_off(found.len() - 1)",
        [LOG],
    ),
    Mutant(
        "a record of the write-ahead log that was lost among others is not missed",
        "crates/replica/src/store/wal.rs",
        "if highest > lsn {",
        "if highest > lsn + 9 {",
        [["--lib", "store::"]],
    ),
    Mutant(
        "records of a segment's earlier use count",
        "crates/replica/src/store/wal.rs",
        "(offset_in_segment == 0 || lsn == found.last + 1)",
        "(offset_in_segment == 0 || lsn != found.last)",
        [["--lib", "store::"]],
    ),
    Mutant(
        "a file goes that holds an entry that counts",
        "crates/replica/src/store/log_db.rs",
        "let Some(last) = first.checked_sub(1) else",
        "let Some(last) = Some(first) else",
        [["--lib", "store::"]],
    ),
    Mutant(
        "purged entries go before the purge is durable",
        "crates/replica/src/log/writer.rs",
        "        if self.sync(values).is_err() {",
        "        if self.shared.write(values).is_err() {",
        [LOG],
    ),
    Mutant(
        "the write-ahead log releases purged entries that the database still counts",
        "crates/replica/src/log/writer.rs",
        "        if let Some(purged) = purged {\n            batch",
        "        if let Some(purged) = purged.filter(|_| false) {\n            batch",
        [LOG],
    ),
    Mutant(
        "purged entries stay for ever",
        "crates/replica/src/log/mod.rs",
        "        self.writer.send(Job::Purge).await;\n",
        "",
        [LOG],
    ),
    Mutant(
        "entries too large for a record are acknowledged before the database holds them",
        "crates/replica/src/log/writer.rs",
        "            while self.write_oldest()? {}\n",
        "",
        [LOG],
    ),
    Mutant(
        "a write-ahead log that is older than the database counts",
        "crates/replica/src/log/recovery.rs",
        "seen > wal.lsn()",
        "seen > wal.lsn() + 99",
        [LOG],
    ),
    Mutant(
        "segments before a truncation's end are never released",
        "crates/replica/src/store/wal.rs",
        "            earlier.end = earlier.end.min(end);\n",
        "            let _ = earlier;\n",
        [["--lib", "store::"]],
    ),
    Mutant(
        "an entry leaves memory before the database holds it",
        "crates/replica/src/log/cache.rs",
        "let stay = self.first_unwritten.max(self.first_unpurged);",
        "let stay = u64::MAX;",
        [LOG],
    ),
    Mutant(
        "what follows a truncation leaves memory before the database holds it",
        "crates/replica/src/log/cache.rs",
        "        self.first_unwritten = self.first_unwritten.min(index.map_or(0, |index| index + 1));\n",
        "",
        [LOG],
    ),
    Mutant(
        "a checkpoint that was cut off is a shorter one",
        "crates/replica/src/store/checkpoint.rs",
        "if self.number()? == self.read { Ok(None) }",
        "if self.number()? >= self.read { Ok(None) }",
        [["--lib", "store::"]],
    ),
    Mutant(
        "a snapshot leaves the checkpoints behind",
        "crates/replica/src/store/state_db.rs",
        "        Checkpoint::link_all(&self.dir, dir)\n",
        "        Ok(())\n",
        [["--lib", "store::"]],
    ),
    Mutant(
        "a slot from the lookup cache is not checked",
        "crates/core/src/domain/slave/table.rs",
        "find(|number| self.get_if(*number, id).is_some());",
        "next();",
        [["--test", "rules", "domain::slave"]],
    ),
    Mutant(
        "a record repeats its batch though a report was counted before",
        "crates/core/src/domain/usage/batch.rs",
        "counted.status == ReportStatus::Accepted\n                && counted.pool",
        "counted.pool",
        [PURE],
    ),
    Mutant(
        "how far the journal goes is flushed without its rows",
        "crates/replica/src/store/state_db.rs",
        "flush_cfs_opt(&self.families(),",
        "flush_cfs_opt(&self.families()[2..],",
        [["--lib", "store::"]],
    ),
    Mutant(
        "a dropped day takes rows of the next one along",
        "crates/replica/src/store/deletion.rs",
        "for stays in [0..first, after_last..u64::MAX] {",
        "for stays in [0..first] {",
        [["--lib", "store::"]],
    ),
    Mutant(
        "what a crash left beyond what counts is there twice",
        "crates/replica/src/store/state_db.rs",
        "&& !self.has_appended.swap(true, Ordering::Relaxed)",
        "&& self.has_appended.swap(true, Ordering::Relaxed)",
        [["--lib", "store::"]],
    ),
    Mutant(
        "names of one record are taken for those of the next",
        "crates/core/src/projection/usage/mod.rs",
        "        sums.dimensions.iter_mut().for_each(|sums| sums.numbers.clear());\n",
        "",
        [["--test", "rules", "batches"]],
    ),
    Mutant(
        "reports outside a batch are in the usage history only after a restart",
        "crates/core/src/projection/usage/mod.rs",
        "if decoded.is_empty() {",
        "if decoded.is_empty() && matches!(record.outcome, Outcome::Counted(_)) {",
        [["--test", "rules", "batches"]],
    ),
    Mutant(
        "a name that was read by its number is not compared when it is written",
        "crates/core/src/codec/dictionary.rs",
        "std::ptr::eq(*known, coded.text)",
        "coded.number > 0",
        [["--test", "rules", "batches"]],
    ),
    Mutant(
        "remembered idempotency keys are not in the checkpoint",
        "crates/core/src/domain/stored/checkpoint.rs",
        "chunked(state.replies.keys.iter(),",
        "chunked(state.replies.keys.iter().take(0),",
        [PURE],
    ),
    Mutant(
        "tokens are not in the checkpoint",
        "crates/core/src/domain/stored/checkpoint.rs",
        "chunked(state.accounts.tokens.by_id().values(),",
        "chunked(state.accounts.tokens.by_id().values().take(0),",
        [PURE],
    ),
    Mutant(
        "an intent that is proposed again is done again",
        "crates/core/src/domain/engine/deduplication.rs",
        "    let (seq, at) = state.replies.intents.get(id)?;",
        "    let (seq, at) = state.replies.intents.get(id).filter(|_| false)?;",
        [PURE],
    ),
    Mutant(
        "the credential is not checked again when the command is applied",
        "crates/core/src/domain/account/right.rs",
        "if good { Ok(()) } else { Err(Refusal::CredentialStale) }",
        "if good || !good { Ok(()) } else { Err(Refusal::CredentialStale) }",
        [PURE],
    ),
    Mutant(
        "a rule reads the clock",
        "crates/core/src/domain/engine/ledger.rs",
        "            for intent in chunk.drain(..) {\n                self.state.now = stamp.at;",
        "            for intent in chunk.drain(..) {\n"
        "                let wall = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);\n"
        "                self.state.now = Moment(wall.map_or(0, |since| since.as_millis() as u64));",
        [PURE],
    ),
    Mutant(
        "one seat that is held counts as free",
        "crates/core/src/projection/seat/mod.rs",
        "free: seat_type.count.saturating_sub(tally.held),",
        "free: seat_type.count.saturating_sub(tally.held.saturating_sub(1)),",
        [["--test", "rules", "seat_properties"]],
    ),
    Mutant(
        "a borrowed seat is taken away from whoever works offline",
        "crates/core/src/domain/seat/lease.rs",
        "if session.borrowed && !even_borrowed =>",
        "if session.borrowed && !even_borrowed && id == 0 =>",
        [["--test", "rules", "seat_properties"]],
    ),
    Mutant(
        "a token outlives its seat",
        "crates/core/src/domain/seat/apply.rs",
        "            account::tokens_ended(state, &tokens);",
        "            account::tokens_ended(state, &tokens[..tokens.len().min(0)]);",
        [["--test", "rules", "seat_properties"]],
    ),
    Mutant(
        "who leaves a group that ran the cluster is not counted among the accounts",
        "crates/core/src/domain/account/user_group.rs",
        "license::recount(state, &users, |state| {",
        "license::recount(state, joined, |state| {",
        [["--test", "rules", "accounts"]],
    ),
    Mutant(
        "taking a right from a role asks for no account seat",
        "crates/core/src/domain/account/mod.rs",
        "DeleteUserGroup { .. } => true,",
        "DeleteUserGroup { .. } => matches!(command, UserCommand::CreateUser { .. } | UserCommand::EditUser { .. }),",
        [["--test", "rules", "accounts"]],
    ),
    Mutant(
        "an entry is acknowledged without a sync",
        "crates/replica/src/log/writer.rs",
        "let result = self.make_durable(group.changes);",
        "let result = if group.changes.is_empty() { self.make_durable(group.changes) } else { Ok(()) };",
        [SEEDS],
    ),
    Mutant(
        "a record of the write-ahead log is written without a sync",
        "crates/replica/src/store/wal.rs",
        ".and_then(|()| host::sync_data(&self.file, &self.path))",
        "",
        [SEEDS],
    ),
    Mutant(
        "a vote is not synced",
        "crates/replica/src/log/mod.rs",
        "self.writer.wait(|done| Job::Commit { change: Change::Vote(*vote), done }).await",
        "Ok(())",
        [LOG],
    ),
    Mutant(
        "a truncation is not recorded in the write-ahead log first",
        "crates/replica/src/log/writer.rs",
        "self.append_record(WalRecord { last: self.last_record.last.min(end), ..self.last_record.clone() })?;\n",
        "let _ = end;\n",
        [LOG],
    ),
    Mutant(
        "the log is not compared with what was acknowledged",
        "crates/replica/src/log/recovery.rs",
        "    let Some(acknowledged) = last_record.last else { return Ok(()) };",
        "    let Some(acknowledged) = last_record.last.filter(|_| false) else { return Ok(()) };",
        [LOG],
    ),
    Mutant(
        "the leader takes a follower that lost what it had acknowledged",
        "crates/replica/src/peers/rollback_guard.rs",
        "    known.is_some_and(|known| missing <= known)",
        "    known.is_some_and(|known| missing <= known) && false",
        [["--lib", "peers"]],
    ),
    Mutant(
        "a read does not wait for its barrier",
        "crates/replica/src/read/linearizable.rs",
        "        let (ready, wait) = oneshot::channel();",
        "        if deadline > tokio::time::Instant::now() {\n"
        "            return Ok(shared.published.newest());\n        }\n"
        "        let (ready, wait) = oneshot::channel();",
        [["-p", "quartermaster-replica", "--lib"]],
    ),
    Mutant(
        "a leader that was voted out still reads",
        "crates/replica/src/read/leadership.rs",
        "(leader == Some(claim.id)).then_some(peer)",
        "leader.map(|_| peer)",
        [["--lib", "read::leadership"]],
    ),
    Mutant(
        "a jump of the local clock counts as the peers' offset",
        "crates/replica/src/cluster/clock.rs",
        "self.wall.plus_ms(ms(self.monotonic.elapsed()))",
        "wall()",
        [["--lib", "tests::partitions::clocks"]],
    ),
    Mutant(
        "a read quorum is one node short",
        "crates/replica/src/read/leadership.rs",
        "(voters.len() / 2 + 1).saturating_sub(",
        "(voters.len() / 2).saturating_sub(",
        [SEEDS],
    ),
    Mutant(
        "whoever asks for a read counts as a follower",
        "crates/replica/src/read/leadership.rs",
        "&& follows == claim.id",
        "&& follows.term > 0",
        [["--lib", "tests::cluster::"]],
    ),
    Mutant(
        "the log is purged beyond what is flushed",
        # openraft never purges beyond a snapshot, so only a snapshot that claims too much can cause this.
        "crates/replica/src/apply/flusher.rs",
        "Some(self.shared.journal.write_tail()?);\n        self.flush()",
        "Some(self.shared.journal.position());\n        self.flush()",
        [SEEDS],
    ),
    Mutant(
        "a peer's old address is dropped as soon as a new one is announced",
        "crates/replica/src/peers/addresses.rs",
        "once(&self.announced).chain(earlier)",
        "once(&self.announced).chain(earlier.take(0))",
        [SEEDS],
    ),
    Mutant(
        "an unreachable leader gives up for a successor that cannot win",
        "crates/replica/src/node/background.rs",
        "successor::find(&shared, &raft, Reason::Unreachable).await",
        "successor::choose_for_shutdown(&shared, &raft)",
        [SEEDS],
    ),
    Mutant(
        "a seat is claimed for a client that has gone",
        "crates/server/src/http/listener.rs",
        "        .header_read_timeout(None)\n",
        "        .header_read_timeout(None)\n        .half_close(true)\n",
        [["--test", "processes", "seats::no_seat"]],
    ),
    Mutant(
        "jobs that wait for a rare type keep the seats of the common one",
        "crates/cli/src/seat/job_seats/waiting.rs",
        "if !has_advanced",
        "if position > 0 || !has_advanced",
        [["--test", "jobs", "no_seed_of_a_team"]],
    ),
    Mutant(
        "the cluster never asks for an early reading",
        "crates/core/src/domain/seat/evidence.rs",
        "const EARLY_READINGS_MS: u64 = 5 * 60_000;",
        "const EARLY_READINGS_MS: u64 = 0;",
        [["--test", "jobs", "short_jobs::"]],
    ),
    Mutant(
        "the scanner counts a rotated copy from its first byte",
        "crates/agent/src/scan/decision.rs",
        "(Case::Rotated, offset),",
        "(Case::Rotated, offset.min(0)),",
        [SCANNER],
    ),
    Mutant(
        "the scanner forgets what a truncated log held",
        "crates/agent/src/scan/tracked_files.rs",
        "scan.remember(found.id, &before);",
        "scan.forget(found.id);",
        [SCANNER],
    ),
    Mutant(
        "the scanner dates a backlog at its own scan",
        "crates/agent/src/scan/tracked_files.rs",
        "Some(scanned_ms), scan.now_ms",
        "Some(scanned_ms.max(scan.now_ms)), scan.now_ms",
        [HOSTS],
    ),
    Mutant(
        "the scanner keeps the mark of a file that was truncated while it was read",
        "crates/agent/src/scan/tracked_files.rs",
        "if !grown.is_stable {",
        "if false {",
        [SCANNER],
    ),
    Mutant(
        "the scanner ignores a file that has left its watch",
        "crates/agent/src/scan/tracked_files.rs",
        "is_due && !id.is_content()",
        "false && is_due && !id.is_content()",
        [SCANNER],
    ),
    Mutant(
        "the scanner identifies a log by its last 256 bytes",
        "crates/agent/src/files/tail.rs",
        "let length = min_length.max(text.len() - start);",
        "let length = min_length;",
        [SCANNER],
    ),
    Mutant(
        "the scanner assumes an edit although a rotated file has appeared",
        "crates/agent/src/scan/edits.rs",
        "!rotated.is_empty() && !has_kept_lines",
        "false && !has_kept_lines",
        [SCANNER],
    ),
    Mutant(
        "the scanner assumes an edit although the ending recurs",
        "crates/agent/src/scan/edits.rs",
        ".nth(1).is_none()",
        ".next().is_some()",
        [SCANNER],
    ),
    Mutant(
        "the scanner leaves archives alone",
        "crates/agent/src/scan/rotations.rs",
        "        if unseen.is_empty() {",
        "        if true {",
        [HOSTS],
    ),
    Mutant(
        "the scanner does not report an unreadable log",
        "crates/agent/src/scan/unreadable.rs",
        "self.missing.replace_unreadable(unreadable)",
        "self.missing.replace_unreadable(unreadable[..0].to_vec())",
        [HOSTS],
    ),
    Mutant(
        "the scanner counts an unpacked archive today",
        "crates/agent/src/scan/existing.rs",
        "if is_old && has_rotated_name(",
        "if false && is_old && has_rotated_name(",
        [HOSTS],
    ),
]


def misplaced(mutant, tree):
    """Why the bug cannot be put back, if it cannot."""
    times = (tree / mutant.file).read_text(encoding="utf-8").count(mutant.right)
    return None if times == 1 else f"its place in {mutant.file} is there {times} times"


def outcome(mutant, tree, target):
    """`found`, or why it was not."""
    path = tree / mutant.file
    text = path.read_text(encoding="utf-8")
    if why := misplaced(mutant, tree):
        return why
    path.write_text(text.replace(mutant.right, mutant.wrong), encoding="utf-8")
    try:
        for arguments in mutant.tests:
            done = subprocess.run(
                [tree / "scripts/cargo", "test", "--locked", "--no-fail-fast", *arguments],
                cwd=tree, env={**os.environ, "CARGO_TARGET_DIR": str(target), "QM_SEEDS": str(SEED_COUNT)},
                capture_output=True, text=True, check=False, timeout=TEST_SECONDS,
            )
            if "test result: FAILED" in done.stdout:
                failed = [line[5:-11] for line in done.stdout.splitlines() if line.endswith("... FAILED")]
                return f"found by {', '.join(sorted(failed)[:3])}{' and more' if len(failed) > 3 else ''}"
            if done.returncode != 0:
                return f"it does not build: {done.stderr.strip().splitlines()[-1]}"
        return "NOT FOUND"
    except subprocess.TimeoutExpired:
        return f"its tests did not end within {TEST_SECONDS} s"
    finally:
        path.write_text(text, encoding="utf-8")


def reuse_dependencies(target):
    """Copies the compiled dependencies of the regular build. Sharing its directory would leave mutated code in it."""
    regular = PROJECT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"
    if target.exists() or not (regular / "deps").exists():
        return
    # The fingerprints come last, so that cargo does not trust an interrupted copy.
    for name in ("deps", "build", ".fingerprint"):
        shutil.copytree(regular / name, target / "debug" / name, symlinks=True, ignore=own_artifacts)


def own_artifacts(folder, names):
    """Selects this project's crates and its test programs, which have no extension."""
    return [name for name in names if "quartermaster" in name or (Path(folder).name == "deps" and "." not in name)]


def main():
    parser = argparse.ArgumentParser(prog="scripts/soak mutants", description=__doc__)
    parser.add_argument("words", nargs="*", metavar="WORD", help="only the bugs whose name contains one of these")
    parser.add_argument("--places", action="store_true", help="only check that every bug can still be put back")
    options = parser.parse_args()
    wanted = options.words
    for word in wanted:
        if not any(word in mutant.name for mutant in MUTANTS):
            parser.error(f"no bug's name contains {word!r}")
    if options.places:
        lost = [f"{mutant.name}: {why}" for mutant in MUTANTS if (why := misplaced(mutant, PROJECT))]
        raise SystemExit("\n".join(lost) or 0)
    target = PROJECT / "target" / "mutants"
    reuse_dependencies(target)
    missed = 0
    passing = []
    with tempfile.TemporaryDirectory(prefix="quartermaster-mutants-") as folder:
        tree = Path(folder) / "tree"
        subprocess.run(["git", "clone", "--quiet", "--shared", str(PROJECT), str(tree)], check=True)
        for mutant in MUTANTS:
            if wanted and not any(word in mutant.name for word in wanted):
                continue
            if mutant.tests not in passing:
                without = outcome(mutant._replace(wrong=mutant.right), tree, target)
                if without != "NOT FOUND":
                    raise SystemExit(f"{mutant.name}: its tests fail even without the bug: {without}")
                passing.append(mutant.tests)
            said = outcome(mutant, tree, target)
            missed += not said.startswith("found")
            print(f"{mutant.name}: {said}", flush=True)
    print(f"{missed} not found")
    raise SystemExit(1 if missed else 0)


if __name__ == "__main__":
    main()
