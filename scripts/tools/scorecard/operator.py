"""An operator who knows what really happened, but settles a statement only with the commands that it names."""

import json
import shlex

from testkit.checks import expect
from testkit.cluster import Member

from scorecard import output
from scorecard.hosts import script_report
from scorecard.ledger import Ledger
from scorecard.model import Fault, Kind, Slave, date_of
from scorecard.output import Action, Alert, Command, Entry, Statement

REASON = "checked"


class Operator:
    def __init__(self, node: Member, ledger: Ledger) -> None:
        self.node = node
        self.ledger = ledger
        self.slaves = ledger.site.slaves
        self.today = 0
        self.transcript: list[str] = []
        # The number of commands that have settled entries, as opposed to reporting or estimating usage.
        self.settling_commands = 0
        # A command is typed once a day, so that one which is refused or has no effect cannot cause a loop.
        self.typed: set[tuple[int, Command]] = set()
        self.forgotten: dict[str, int] = {}
        self.estimated: set[tuple[str, int]] = set()

    def check(self) -> list[Alert]:
        """Runs the daily check. Backups and the free space of this machine are not part of the scenario."""
        ignored = ("--ignore", "no_backup", "--ignore", "disk_nearly_full")
        result = self.node.command("status", "--check", *ignored, "-o", "json", check=False)
        expect(result.returncode in (0, 1, 2), f"the check gets an answer: {result.stdout}{result.stderr}")
        return output.alerts(result.stdout)

    def forget_retired(self, alert: Alert) -> bool:
        """Follows a warning's advice to forget slaves, and returns true if it was only about retired ones."""
        named = [self.slaves[word] for word in alert.words & self.slaves.keys()]
        if not alert.names_forget or not all(slave.is_retired(self.today) for slave in named):
            return False

        in_pool = [slave for slave in self.slaves.values() if slave.pool_on(self.today) == alert.name]
        retired = {slave.name for slave in named + in_pool if slave.is_retired(self.today) and not self.has_forgotten(slave.name)}
        return any([self.type(Command(("slave", "forget", name))) for name in sorted(retired)])

    def estimate(self, fault: Fault, size: int) -> None:
        """Estimates the days of an outage so far. The first has some usage, and so cannot be part of a range."""
        (slave,) = fault.names
        days = range(fault.days.start, self.today)
        for part in (days[:1], days[1:]):
            expect(self.type(set_command(slave, part, size)), f"the estimate is accepted: {self.transcript[-1]}")
        self.estimated.update((slave, day) for day in days)

    def close(self, month: range) -> Statement:
        """Settles what can be settled today, and returns the statement that results."""
        while True:
            document = self.read("statement", *period(month), "-o", "json")
            statement = Statement(document)
            if statement.is_final:
                return statement

            # A command can settle more than its own entry, so the statement is read again after each step.
            statement = Statement(document, self.read("statement", *period(month)))
            entries = sorted((entry for entry in statement.entries if entry.is_open), key=lambda entry: entry.days.start)
            has_acted = (
                self.report_missed(statement, entries)
                or self.forget_silent(statement, entries)
                or any(self.settle(statement, entry) for entry in entries)
            )
            if not has_acted:
                return statement

    def report_missed(self, statement: Statement, entries: list[Entry]) -> bool:
        """Runs a nightly script again for the days that it has missed."""
        if not statement.names_late:
            return False

        has_acted = False
        for entry in entries:
            slave = self.slaves.get(entry.slave)
            if not slave or slave.kind is not Kind.NIGHTLY:
                continue

            for day in (day for day in entry.days if self.ledger.error(slave.name, day) < 0):
                file = self.node.cluster.home / f"{slave.name}-{date_of(day)}.json"
                file.write_text(json.dumps(script_report(slave, day)), encoding="utf-8")
                if self.type(Command(("usage", "report", "--late", "--file", str(file)))):
                    self.ledger.delivered[slave.name, day] = slave.usage[day]
                    has_acted = True
        return has_acted

    def forget_silent(self, statement: Statement, entries: list[Entry]) -> bool:
        """Forgets the slaves that are retired or switched off, but not those that will return with a backlog."""
        silences = [entry for entry in entries if entry.is_silence]
        holding = {entry.slave for entry in silences}
        cut_off = {slave.name for slave in self.slaves.values() if self.is_cut_off(slave)}

        # The table comes first, because it may have one command for all of them.
        has_acted = False
        offered = [command for command in statement.printed if holding & set(command.forgotten)]
        for command in offered + [command for entry in silences for command in entry.commands]:
            command = command.without(cut_off)
            if any(not self.has_forgotten(name) for name in command.forgotten):
                has_acted |= self.type_settling(command)
        return has_acted

    def settle(self, statement: Statement, entry: Entry) -> bool:
        """Repairs an entry if the statement says how, and otherwise accepts it. Returns true if a command succeeded."""
        slave = self.slaves.get(entry.slave)
        if slave and entry.is_silence and self.is_cut_off(slave):
            return False

        day = slave.recounted if slave else None
        if slave and day is not None and day in entry.days and statement.names_set:
            if self.type_settling(set_command(slave.name, range(day, day + 1), slave.usage[day])):
                self.ledger.delivered[slave.name, day] = slave.usage[day]
                return True

        # An estimate is obsolete once all of the real usage has arrived.
        is_obsolete = all((entry.slave, day) in self.estimated and self.ledger.error(entry.slave, day) == 0 for day in entry.days)
        action = Action.DROP if is_obsolete else Action.ACCEPT
        return any(self.type_settling(command) for command in entry.commands if command.action is action)

    def is_cut_off(self, slave: Slave) -> bool:
        return 2 * self.today in slave.offline and not slave.is_dead

    def has_forgotten(self, name: str) -> bool:
        """Returns true if a slave was forgotten, and has not run since."""
        if name not in self.forgotten:
            return False
        usage = self.slaves[name].usage if name in self.slaves and not self.slaves[name].is_dead else {}
        return not any(day in usage for day in range(self.forgotten[name] + 1, self.today + 1))

    def type_settling(self, command: Command) -> bool:
        self.settling_commands += (self.today, command) not in self.typed
        return self.type(command)

    def type(self, command: Command) -> bool:
        """Runs a command with its reason filled in, and returns true if it succeeds."""
        if (self.today, command) in self.typed:
            return False
        self.typed.add((self.today, command))

        words = [REASON if word == "TEXT" else word for word in command.words]
        # Nobody is at the terminal to confirm.
        if command.words[0] == "slave" and not {"--yes", "-y"} & set(words):
            words.insert(2, "--yes")
        result = self.node.command(*words, check=False)

        # Any other exit code means that the command was malformed, or that the node has failed.
        line = f"{date_of(self.today)}  {shlex.join(words)}"
        expect(result.returncode in (0, 6, 7), f"the cluster decides on `{line}`: {result.stderr}")
        if result.returncode != 0:
            self.transcript.append(f"{line}  # {result.stderr.splitlines()[0]}")
            return False

        self.transcript.append(line)
        self.forgotten |= dict.fromkeys(command.forgotten, self.today)
        return True

    def statement(self, days: range) -> Statement:
        return Statement(self.read("statement", *period(days), "-o", "json"))

    def read(self, *arguments: str) -> str:
        return self.node.command(*arguments).stdout


def period(days: range) -> tuple[str, ...]:
    return ("--from", str(date_of(days[0])), "--to", str(date_of(days[-1])))


def set_command(slave: str, days: range, size: int) -> Command:
    return Command(("usage", "adjust", "--slave", slave, *period(days), "--set", f"{size}B", "--reason", "TEXT"))
