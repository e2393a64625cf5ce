//! Compares the product's API responses with the model.

use serde_json::{Value, json};

use super::history::SLAVES;
use super::pair::{Pair, license_id};
use super::reference::{DAY, License, Model, written};
use super::true_up::{STACKS, difference, seat_row};

/// Some fields of each item, with blanks between them.
pub(super) fn lines(items: &Value, fields: &str) -> Vec<String> {
    let text = |item: &Value, field| item.pointer(&format!("/{field}")).expect(field).to_string().replace('"', "");
    let line = |item| fields.split(' ').map(|field| text(item, field)).collect::<Vec<_>>().join(" ");
    items.as_array().expect("a list").iter().map(line).collect()
}

/// Name, use and quota of today's stacks.
fn stacks(model: &Model) -> Vec<(&'static str, u64, u64)> {
    let exists =
        |stack: &&str| !model.installed(stack).is_empty() || model.existing().any(|(_, it)| it.stack == *stack);
    let row = |stack| (stack, model.stack_used(model.today(), stack), model.quota(model.today(), stack));
    STACKS.into_iter().filter(exists).map(row).collect()
}

/// Name, use and quota of a pool today.
fn pool_line(model: &Model, pool: usize) -> String {
    format!("{} {} {}", model.pools[pool].name, model.pool_used(model.today(), pool), model.share(model.today(), pool))
}

/// Each slave with the number of its warnings.
fn slaves(model: &Model) -> Vec<String> {
    let known = model.days[model.today()].places.keys();
    known.map(|slave| format!("{slave} {}", model.warnings(|day| *day.places.get(slave)?).len())).collect()
}

/// The licenses that are installed, with their indexes.
fn installed(model: &Model) -> impl Iterator<Item = (usize, &License)> {
    model.licenses.iter().enumerate().filter(|(_, license)| license.removed.is_none())
}

/// The beginnings of the messages about expiries, without units and object names.
fn expiries(model: &Model) -> Vec<String> {
    let near = installed(model).filter(|(_, license)| license.expires <= model.now + 30 * DAY);
    let told = near.filter_map(|(index, license)| {
        let (before, after) = model.warned_drop_of(license)?;
        let category = if license.until() <= model.now { "license_expired" } else { "license_expiring" };
        Some(format!("{category} L{index} {}: {before} {after}", written(license.expires)))
    });
    told.collect()
}

/// Returns each license with its state. `words` has the names for not yet valid, valid and expired.
fn licenses(model: &Model, words: [&str; 3], with_seats: bool) -> Vec<String> {
    let shown = installed(model).filter(|(_, it)| with_seats || !it.stack.is_empty());
    let word = |from, until| words[usize::from(from <= model.now) + usize::from(until <= model.now)];
    shown.map(|(index, license)| format!("L{index} {}", word(license.from(), license.until()))).collect()
}

impl Pair {
    pub(super) async fn ask(&self, method: &str, target: &str, body: &str) -> Value {
        let (status, text) = self.cluster.ask_as("admin", method, target, body).await;
        assert_eq!(status, 200, "{target}: {text}");
        serde_json::from_str(&text).expect("JSON")
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        self.ask("GET", &format!("/api/v1/{path}"), "").await
    }

    pub(super) fn check(&mut self, view: &'static str, what: &str, found: Vec<String>, expected: Vec<String>) {
        if let Some(how) = difference(found, expected) {
            self.differs(view, &format!("{what}: {how}"));
        }
    }

    /// Compares every view of the present.
    pub(super) async fn compare(&mut self) {
        self.status("status", "").await;
        self.messages("messages", "").await;
        self.usage_history("history", "").await;
        self.seat_history().await;
        self.headroom().await;
        self.replay().await;
        self.metrics().await;
        self.dialects().await;
    }

    /// Compares what the product, which is further on, says about the model's present.
    pub(super) async fn compare_as_of(&mut self) {
        let at = format!("at={}", written(self.model.now));
        self.status("as of", &at).await;
        self.messages("as of", &at).await;
        self.usage_history("as of", &at).await;
    }

    /// Checks the values that `status` and the lists show.
    async fn status(&mut self, view: &'static str, query: &str) {
        let (model, today) = (&self.model, &self.model.days[self.model.today()]);
        let stacks = stacks(model).into_iter().map(|(stack, used, quota)| format!("{stack} {used} {quota}"));
        let pools = model.existing().map(|(pool, _)| {
            let days: Vec<String> = model.warnings(|_| Some(pool)).iter().map(ToString::to_string).collect();
            format!("{} [{}] {}", pool_line(model, pool), days.join(","), days.len() >= 5)
        });
        // When a lease ends is not known before the outage is over.
        let ends = |ends| if model.is_down { String::new() } else { format!(" {}", written(ends)) };
        let sessions = model.sessions.iter().map(|it| format!("{} {}{}", it.id, it.user, ends(it.ends)));
        let seats = format!("{} {} {}", model.seats(), model.held(), model.sessions.len() as u64 - model.held());
        let last_reports = self.last_reports.iter().map(|(slave, at)| format!("{slave} {}", written(*at)));
        let lists = [
            ("cluster", "day day_ends", vec![format!("{} {}", today.date, written(today.ends))]),
            ("stacks", "id used_bytes quota_bytes", stacks.collect()),
            ("pools", "name used_bytes effective_quota_bytes warning_days in_violation", pools.collect()),
            ("slaves", "slave warning_count", slaves(model)),
            ("slaves", "slave last_report", last_reports.collect()),
            ("licenses", "label state", licenses(model, ["not_yet_valid", "valid", "expired"], true)),
            ("seats", "count used waiting", vec![seats]),
            ("sessions", if model.is_down { "seat user" } else { "seat user ends" }, sessions.collect()),
        ];
        for (path, fields, expected) in lists {
            let found = self.get(&format!("{path}?{query}")).await;
            self.check(view, path, lines(found.get("items").unwrap_or(&json!([found])), fields), expected);
        }
    }

    async fn headroom(&mut self) {
        let found = self.ask("POST", "/api/v1/headroom", &json!({"slaves": SLAVES}).to_string()).await;
        let found = SLAVES.map(|slave| {
            let Some(pool) = found["slaves"][slave].as_str() else { return slave.to_owned() };
            format!("{slave} {pool} {} {}", found["pools"][pool]["used_bytes"], found["pools"][pool]["quota_bytes"])
        });
        let model = &self.model;
        let line = |slave| {
            let (pool, today) = (model.pool_of(slave)?, model.today());
            let used = model.days[today].billed(|other| other == Some(pool));
            Some(format!("{slave} {} {used} {}", model.pools[pool].name, model.share(today, pool)))
        };
        let expected = SLAVES.map(|slave| line(slave).unwrap_or_else(|| slave.to_owned()));
        self.check("status", "headroom", found.into(), expected.into());
    }

    async fn messages(&mut self, view: &'static str, query: &str) {
        let (model, today, mut expected) = (&self.model, self.model.today(), Vec::new());
        for (index, pool) in model.pools.iter().enumerate() {
            for day in (today.saturating_sub(14)..=today).filter(|day| model.is_over(*day, index)) {
                let category = if day < today { "license_window" } else { "pool_over_quota" };
                expected
                    .extend((day < today || !pool.deleted).then(|| format!("{category} {} {}", pool.stack, pool.name)));
            }
        }
        let over = stacks(model).into_iter().filter(|(_, used, quota)| used > quota);
        expected.extend(over.map(|(stack, ..)| format!("stack_over_quota {stack} null")));
        let messages = self.get(&format!("messages?{query}")).await;
        let mut found = lines(&messages["items"], "category stack pool");
        found.retain(|line| line.contains("_window") || line.contains("_over_"));
        self.check(view, "messages", found, expected);

        let told = lines(&messages["items"], "category text");
        let found = told.iter().filter(|line| line.starts_with("license_expir")).map(|line| {
            let words: Vec<&str> = line.split([' ', ';']).collect();
            let after = |word| words[words.iter().position(|it| *it == word).expect(word) + 1];
            [words[0], after("license"), after("at"), after("from"), after("to")].join(" ")
        });
        self.check(view, "expiries", found.collect(), expiries(&self.model));
    }

    async fn usage_history(&mut self, view: &'static str, query: &str) {
        let (model, first) = (&self.model, self.model.today().saturating_sub(35));
        let [mut pools, mut stacks, mut slaves] = [(); 3].map(|()| Vec::new());
        for (index, day) in model.days.iter().enumerate().skip(first) {
            // A day has a quota only for those that have reported.
            let row = |name: &str, fits: &dyn Fn(Option<usize>) -> bool, quota: &dyn Fn() -> u64| {
                let billed = Some(day.billed(fits)).filter(|billed| *billed > 0)?;
                let quota = (day.used(|_, pool| fits(pool)) > 0).then(quota);
                Some(format!("{} {name} {billed} {}", day.date, json!(quota)))
            };
            for (pool, at) in model.pools.iter().zip(0..) {
                pools.extend(row(&pool.name, &|other| other == Some(at), &|| model.share(index, at)));
            }
            for stack in STACKS {
                let fits = |pool: Option<usize>| pool.is_some_and(|pool| model.pools[pool].stack == stack);
                stacks.extend(row(stack, &fits, &|| model.quota(index, stack)));
            }
            let used = SLAVES.map(|slave| (slave, day.corrected(|by, _| by == slave))).into_iter();
            slaves.extend(used.filter(|it| it.1 > 0).map(|(slave, used)| format!("{} {slave} {used}", day.date)));
        }
        let model_has_no_corrections = model.days.iter().all(|day| day.corrections.is_empty());
        let (from, all) = (model.days[first].date, "name used_bytes quota_bytes");
        for (by, fields, expected) in
            [("pool", all, pools), ("stack", all, stacks), ("slave", "name used_bytes", slaves)]
        {
            let mut history = self.get(&format!("usage/days?by={by}&from={from}&{query}")).await;
            let days = history["days"].as_array_mut().expect("days").iter_mut();
            for row in days.flat_map(|day| day["rows"].as_array_mut().expect("rows")) {
                row.as_object_mut().expect("a row").entry("quota_bytes").or_insert(Value::Null);
            }
            let found = history["days"].as_array().expect("days").iter().flat_map(|day| {
                // A correction can leave a row without usage.
                lines(&day["rows"], fields)
                    .into_iter()
                    .filter(|row| row.split(' ').nth(1) != Some("0") || model_has_no_corrections)
                    .map(|row| format!("{} {row}", day["day"].as_str().expect("a day")))
            });
            self.check(view, by, found.collect(), expected);
        }
    }

    async fn seat_history(&mut self) {
        let (model, first) = (&self.model, self.model.today().saturating_sub(35));
        let history = self.get(&format!("seats/review/history?from={}", model.days[first].date)).await;
        let found = lines(&history["items"], "peak_workers day count peak_used granted served true_denials");
        let ran = (first..model.days.len()).filter(|day| model.days[*day].ran);
        let expected = ran.map(|day| format!("{} {}", 2 * model.days[day].peak, seat_row(model, day))).collect();
        let busy = |rows: Vec<String>| rows.into_iter().filter(|row| !row.ends_with(" 0 0 0 0")).collect();
        self.check("history", "seats", busy(found), busy(expected));
    }

    /// Replays the history with half of a pool's quota.
    async fn replay(&mut self) {
        let (model, today) = (&self.model, self.model.today());
        let Some((index, pool)) = model.existing().filter(|(pool, _)| model.share(today, *pool) > 0).last() else {
            return;
        };
        let quota = model.share(today, index) / 2;
        let expected = (today.saturating_sub(30)..=today).filter_map(|day| {
            let fits = |slave, counted| Some(index) == if day == today { counted } else { model.pool_of(slave) };
            let used = model.days[day].used(fits).min(model.days[day].amended(fits));
            // Earlier pools of the same name count, too.
            let was_over =
                model.pools.iter().zip(0..).any(|(it, at)| it.name == pool.name && model.deserves_warning(day, at));
            let (date, over) = (model.days[day].date, used > quota);
            (was_over || over).then(|| format!("{} {date} {used} {quota} {was_over} {over}", pool.name))
        });
        let target = format!("/api/v1/dry-run/pools/{}?replay=30d", pool.name);
        let (status, text) = self.cluster.ask_as("admin", "PATCH", &target, &json!({"quota": quota}).to_string()).await;
        if status != 200 {
            return self.differs("replay", &text);
        }
        let replayed: Value = serde_json::from_str(&text).expect("JSON");
        let mut found = lines(&replayed["replay"]["days"], "name day used_bytes quota_bytes was_over over");
        found.retain(|line| line.split(' ').next() == Some(&pool.name));
        self.check("replay", "half a pool", found, expected.collect());
    }

    async fn metrics(&mut self) {
        let (model, today) = (&self.model, self.model.today());
        let mut expected = Vec::new();
        let mut gauge =
            |name: &str, labels: &str, value: u64| expected.push(format!("quartermaster_{name}{{{labels}}} {value}"));
        for (stack, used, quota) in stacks(model) {
            gauge("stack_used_bytes", &format!("stack={stack:?}"), used);
            gauge("stack_quota_bytes", &format!("stack={stack:?}"), quota);
        }
        for (index, pool) in model.existing() {
            let labels = format!("stack={:?},pool={:?}", pool.stack, pool.name);
            gauge("pool_used_bytes", &labels, model.pool_used(today, index));
            gauge("pool_quota_bytes", &labels, model.share(today, index));
            gauge("pool_warnings", &labels, model.warnings(|_| Some(index)).len() as u64);
        }
        for (index, license) in installed(model) {
            let labels = format!("license={:?}", hex::encode(&license_id(index)[..6]));
            gauge("license_covered", &labels, model.warned_drop_of(license).is_none().into());
        }
        gauge("seats_limit", "product=\"review\"", model.seats());
        gauge("seats_in_use", "product=\"review\"", model.held());
        let is_modelled = |line: &&str| expected.iter().any(|known| known.split('{').next() == line.split('{').next());
        let text = self.cluster.scrape().await;
        let found = text.lines().filter(|line| !line.starts_with('#')).filter(is_modelled).map(str::to_owned).collect();
        self.check("metrics", "gauges", found, expected);
    }

    /// Checks the dialects that show volume or seats.
    async fn dialects(&mut self) {
        let model = &self.model;
        let (used, quota) = stacks(model).iter().fold((0, 0), |sum, (_, used, quota)| (sum.0 + used, sum.1 + quota));
        let pools = model.existing().map(|(pool, _)| pool_line(model, pool));
        let seats = format!("{} {}", model.seats(), model.seats().saturating_sub(model.held()));
        let lists = [
            ("usage", "content/slaves_usage_bytes content/quota", vec![format!("{used} {quota}")]),
            ("stacks", "name content/quota", stacks(model).iter().map(|it| format!("{} {}", it.0, it.2)).collect()),
            ("pools", "name content/used_bytes content/effective_quota", pools.collect()),
            ("slaves", "name content/warning_count", slaves(model)),
            ("licenses", "content/label content/status", licenses(model, ["EXPIRED", "VALID", "EXPIRED"], false)),
        ];
        for (path, fields, expected) in lists {
            let list = self.ask("GET", &format!("/services/licenser/{path}?output_mode=json&count=0"), "").await;
            let mut found = lines(&list["entry"], fields);
            // The cluster lists itself as a slave.
            found.retain(|line| path != "slaves" || line.starts_with('S'));
            self.check("dialects", path, found, expected);
        }
        let types = self.ask("GET", "/svc/licenses", "").await;
        self.check("dialects", "seats", lines(&types, "configuredCount count"), vec![seats]);
    }
}
