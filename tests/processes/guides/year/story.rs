//! Reads `story.txt`, whose first lines describe its format.

use jiff::civil::Date;

use super::vendors::{License, Vendor};

pub(super) struct Visit {
    pub(super) day: Date,
    pub(super) title: String,
    pub(super) steps: Vec<Step>,
}

pub(super) enum Step {
    Mail(String),
    NoMail,
    State(String),
    Command { host: String, line: String },
    Prints(String),
    License(License),
    Withdraw(String),
    Server { vendor: Vendor, is_up: bool },
    Usage { slave: String, rate: Rate },
    Firewall { is_open: bool },
    HourlyChecks,
    TokenUse(String),
}

/// What a slave uses in a day.
#[derive(Clone, Copy)]
pub(super) struct Rate {
    pub(super) gigabytes: u64,
    pub(super) rests_on_weekends: bool,
}

pub(super) fn parse(text: &str) -> Vec<Visit> {
    let mut visits: Vec<Visit> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.trim().starts_with('#')) {
        if line.starts_with(' ') {
            visits.last_mut().expect("a date before the first step").steps.push(parse_step(line));
        } else {
            let (day, title) = line.split_once(' ').expect(line);
            visits.push(Visit { day: day.parse().expect(line), title: title.to_owned(), steps: Vec::new() });
        }
    }

    assert!(visits.is_sorted_by(|earlier, later| earlier.day < later.day), "the visits are out of order");
    visits
}

fn parse_step(line: &str) -> Step {
    let words: Vec<&str> = line.split_whitespace().collect();
    let rest = words[1..].join(" ");
    let usage = |slave: &str, amount: &str, rests_on_weekends| {
        let rate = Rate { gigabytes: amount.parse().expect(line), rests_on_weekends };
        Step::Usage { slave: slave.to_owned(), rate }
    };

    match words[..] {
        ["mail:", ..] => Step::Mail(rest),
        ["no", "mail"] => Step::NoMail,
        ["state:", _] => Step::State(rest),
        ["prints:", ..] => Step::Prints(rest),
        ["the", "use", "of", user, "token", "is", "recorded"] => Step::TokenUse(user.replace("'s", "")),
        ["tomorrow", "is", "checked", "hourly"] => Step::HourlyChecks,
        [prompt @ ("admin$" | "db-1$"), ..] => Step::Command { host: prompt.replace('$', ""), line: rest },
        [vendor, "adds", label, "with", amount, _unit, "from", first, "to", last] => Step::License(License {
            vendor: Vendor::named(vendor),
            label: label.to_owned(),
            amount: amount.parse().expect(line),
            days: first.parse().expect(line)..=last.parse().expect(line),
            is_withdrawn: false,
        }),
        [_vendor, "withdraws", label] => Step::Withdraw(label.to_owned()),
        [vendor, "is", state @ ("up" | "down")] => Step::Server { vendor: Vendor::named(vendor), is_up: state == "up" },
        ["firewall", change @ ("opens" | "closes")] => Step::Firewall { is_open: change == "opens" },
        [slave, "uses", amount, "GB"] => usage(slave, amount, false),
        [slave, "uses", amount, "GB", "on", "weekdays"] => usage(slave, amount, true),
        [slave, "stops"] => usage(slave, "0", false),
        _ => panic!("unknown step: {line}"),
    }
}
