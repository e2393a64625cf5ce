//! What the console emphasizes and omits, and the periods that it compares.

use quartermaster_core::domain::license::Format;
use serde_json::json;

use super::super::fixture::{BEGIN, stamp};
use super::{Answer, Desk, PASSWORD, between, signed_as};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

impl Desk {
    /// Moves the clock to this long after 2026-11-22 10:00 UTC, and signs in again.
    async fn go_to(&mut self, elapsed_ms: u64) {
        self.cluster.in_memory.set_time(stamp(BEGIN + elapsed_ms));
        self.sign_in("admin").await;
    }

    async fn report(&self, sequence: u64, gigabytes: u64) {
        let report = json!({"slave": "web-1", "sequence": sequence, "rows": [{"bytes": gigabytes << 30}]});
        assert_eq!(self.api("POST", "usage", report).await["results"][0]["status"], "accepted");
    }
}

impl Answer {
    #[track_caller]
    pub(super) fn section(&self, title: &str) -> &str {
        let heading = format!("<h2><bdi>{title}</bdi>");
        let found = between(&self.text, "<section", "</section>").find(|section| section.contains(&heading));
        found.unwrap_or_else(|| panic!("no section {title}: {}", self.text))
    }

    /// Returns the first and the last day in the table of the page's first chart.
    fn charted_days(&self) -> [&str; 2] {
        let table = between(&self.text, "Show as a table", "</details>").next().expect("a chart");
        let days: Vec<&str> = between(table, "<bdi>2026-", "<").collect();
        [days[days.len() - 1], days[0]]
    }
}

fn rows(section: &str) -> Vec<&str> {
    between(section, "<tr><td", "</tr>").collect()
}

#[tokio::test]
async fn a_license_is_marked_until_it_is_renewed() {
    let mut desk = Desk::new().await;
    desk.install(json!({"label": "Later", "quota": "1GB", "expires": "2027-01-15T00:00:00Z"})).await;
    desk.install(json!({"label": "Sooner", "quota": "50GB", "expires": "2026-12-10T00:00:00Z"})).await;
    let page = desk.get("/ui/licenses").await;
    let installed = rows(page.section("Installed"));
    assert!(installed[0].contains("Sooner") && installed[0].contains("badge warning\">Expires soon"), "{installed:?}");
    assert!(installed[1].contains("Later") && installed[1].contains(">Valid<"), "{installed:?}");
    let id = desk.read("licenses?search=Sooner").await["items"][0]["id"].clone();
    let own = desk.get(&format!("/ui/license?name={}", id.as_str().unwrap())).await;
    own.is(200, "Expires soon");
    assert!(own.section("Needs attention").contains("from 151 GB to 101 GB"));

    desk.install(json!({"label": "Renewal", "quota": "50GB", "starts": "2026-12-10T00:00:00Z"})).await;
    assert!(!desk.get("/ui/licenses").await.text.contains("Expires soon"));

    desk.go_to(60 * DAY).await;
    let page = desk.get("/ui/licenses").await;
    let installed = rows(page.section("Installed"));
    assert!(installed[0].contains("badge info\">Expired"), "it was renewed: {installed:?}");
    assert!(installed[1].contains("badge bad\">Expired"), "it was not renewed: {installed:?}");
}

#[tokio::test]
async fn vendors_are_hidden_until_they_are_used() {
    let desk = Desk::new().await;
    let page = desk.get("/ui/licenses").await;
    assert_eq!(rows(page.section("Installed")).len(), 1);
    assert!(!page.text.contains("Forwarder"), "{}", page.text);
    assert!(!desk.get("/ui/user?name=admin").await.text.contains("vendor permissions"));
    let id = desk.read("licenses?search=Acme").await["items"][0]["id"].clone();
    assert!(!desk.get(&format!("/ui/license?name={}", id.as_str().unwrap())).await.text.contains("AllowDuplicateKeys"));
    desk.get("/ui/export/licenses.csv").await.is(200, "Elasticsearch basic");

    desk.api("POST", "grants", json!({"grant": "splunk_forwarder"})).await;
    let page = desk.get("/ui/licenses").await;
    let (shown, collapsed) = page.section("Groups").split_once("<details>").unwrap();
    assert!(rows(shown).len() == 2 && shown.contains("Enterprise") && shown.contains("Forwarder"), "{shown}");
    assert!(collapsed.contains("4 groups without a license") && collapsed.contains("activate-group?name=Free"));
    assert_eq!(rows(desk.get("/ui/user?name=admin").await.section("Equivalent vendor permissions")).len(), 1);
}

#[tokio::test]
async fn today_lists_each_problem_once_and_omits_distant_expiries() {
    let desk = Desk::new().await;
    for (label, expires) in [("Sooner", "2026-12-10"), ("Later", "2027-02-15"), ("Distant", "2027-03-01")] {
        desk.install(json!({"label": label, "quota": "1GB", "expires": expires})).await;
    }
    let page = desk.get("/ui/").await;
    let main = page.text.split_once("<main").unwrap().1;
    let texts = ["License Sooner", "No seat of review is available", "License Later", "License Distant"];
    assert_eq!(texts.map(|text| main.matches(text).count()), [1, 1, 1, 0], "{main}");
    assert!(page.section("Forecast").contains("License Later"));
    assert!(desk.read("forecast").await.to_string().contains("License Distant"));
}

#[tokio::test]
async fn today_shows_a_volume_once_and_colors_a_limit_that_is_nearly_reached() {
    let desk = Desk::new().await;
    for (format, claims) in [
        (Format::Splunk, json!({"quota": "50GB"})),
        (Format::Redis, json!({"shards_limit": 24, "expiration_date": "2030-01-01"})),
    ] {
        desk.act("install-license", &[("text", &signed_as(format, claims))]).await;
    }

    for (sequence, shards, tone) in [(1, 12, "info"), (2, 23, "warning"), (3, 25, "bad")] {
        desk.api("POST", "usage", json!({"slave": "cache", "sequence": sequence, "levels": {"shards": shards}})).await;
        let page = desk.get("/ui/").await;
        let tile = format!("{shards} of 24 shards</span><svg class=\"meter {tone}\"");
        assert!(page.section("Licenses in use").contains(&tile), "{}", page.text);
        assert_eq!(page.text.matches("3 GB of 150 GB").count(), 1);
        page.is(200, "Splunk stack enterprise");
    }
}

#[tokio::test]
async fn headlines_emphasize_their_subject() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Soon", "quota": "50GB", "expires": "2026-12-10"})).await;
    let id = desk.read("licenses?search=Soon").await["items"][0]["id"].as_str().unwrap()[..8].to_owned();
    let page = desk.get("/ui/").await;
    let subjects: Vec<&str> = between(page.body.split_once("<main").unwrap().1, "\"subject\">", "</b>").collect();
    for subject in ["Pool web", "review", &format!("License Soon ({id})")] {
        assert!(subjects.contains(&subject), "{subjects:?}");
    }
}

#[tokio::test]
async fn a_note_does_not_count_as_needing_attention() {
    let desk = Desk::new().await;
    let page = desk.get("/ui/").await;
    let (notes, problems): (Vec<&str>, Vec<&str>) =
        rows(page.section("Needs attention")).into_iter().partition(|row| row.contains(">Note<"));
    assert_eq!([problems.len(), notes.len()], [2, 1], "{}", page.text);
    page.is(200, ">2 items need attention<");
}

#[tokio::test]
async fn each_license_of_renewals_has_its_actions_once() {
    let mut desk = Desk::new().await;
    desk.install(json!({"label": "Needed", "quota": "50GB", "expires": "2026-12-10"})).await;
    desk.install(json!({"label": "Spare", "seats": [{"type": "cad", "count": 1}, {"type": "sim", "count": 1}], "expires": "2026-12-20"})).await;
    desk.report(2, 120).await;
    desk.go_to(DAY).await;
    let buttons = async |desk: &Desk| -> Vec<String> {
        let page = desk.get("/ui/renewals").await;
        let links = between(page.section("Expiring licenses"), "<a class=\"", "?name=");
        links.map(|link| link.replace("\" href=\"/ui/do/", " ")).collect()
    };
    let spare = ["button renew-license", "button accept-expiry"];
    assert_eq!(buttons(&desk).await, [["button primary renew-license", "button accept-expiry"], spare].concat());
    let page = desk.get("/ui/renewals?period=this-month").await;
    assert!(page.text.contains("is incomplete") && !page.text.contains("partly covered"), "{}", page.text);

    let id = desk.read("licenses?search=Spare").await["items"][0]["id"].as_str().unwrap().to_owned();
    desk.act(&format!("accept-expiry?name={id}"), &[]).await;
    assert_eq!(buttons(&desk).await[2..], ["button renew-license", "button withdraw-acceptance"]);

    desk.api("POST", "users", json!({"name": "u", "password": PASSWORD, "roles": ["viewer"]})).await;
    desk.sign_in("u").await;
    assert_eq!(buttons(&desk).await, [""; 0]);
}

#[tokio::test]
async fn today_is_compared_with_the_same_time_a_week_earlier() {
    let mut desk = Desk::new().await;
    // The slave reports 3 GB at 10:00 and 5 GB at 20:00. A week later, it reports 4 GB at 15:00.
    for (sequence, elapsed_ms, gigabytes) in [(2, DAY, 3), (3, DAY + 10 * HOUR, 5), (4, 8 * DAY + 5 * HOUR, 4)] {
        desk.go_to(elapsed_ms).await;
        desk.report(sequence, gigabytes).await;
    }
    let change = async |desk: &Desk, query: &str| {
        let page = desk.get(&format!("/ui/pool?name=web{query}")).await;
        let cell = between(page.section("Largest slaves"), "data-label=\"Change\"", "</td>").next().unwrap();
        between(cell, "<bdi>", "<").collect::<String>()
    };
    assert_eq!(change(&desk, "").await, "+1 GB");
    desk.go_to(8 * DAY + 11 * HOUR).await;
    assert_eq!(change(&desk, "").await, "−4 GB");
    desk.go_to(9 * DAY).await;
    assert_eq!(change(&desk, "&day=2026-11-30").await, "−4 GB");
    assert_eq!(change(&desk, "&at=2026-11-30T15:00").await, "+1 GB");
}

#[tokio::test]
async fn presets_select_the_period_of_each_chart() {
    let mut desk = Desk::new().await;
    desk.go_to(35 * DAY).await;
    desk.report(2, 1).await;
    desk.api("POST", "sessions", json!({"type": "review"})).await;
    for target in ["usage?by=pool", "pool?name=web", "seat-type?name=review"] {
        let show = async |period: &str| desk.get(&format!("/ui/{target}&period={period}")).await;
        let month = show("").await;
        month.is(200, "aria-current=\"true\">30 days");
        month.is(200, "period=last-365-days#period\">365 days");
        assert!(month.charted_days()[0] >= "11-28", "{target}");
        let [first, last] = show("90d").await.charted_days().map(str::to_owned);
        assert!(first.as_str() <= "11-22" && last.as_str() < "12-27", "{target}: {first} to {last}");
        let november = show("last-month").await;
        november.is(200, "aria-current=\"true\">Last month");
        assert!(november.charted_days().iter().all(|day| day.starts_with("11-")), "{target}");
    }
    desk.get("/ui/slave?name=web-1&period=90d").await.is(200, "aria-current=\"true\">90 days");
    desk.get("/ui/usage?period=7d").await.is(200, "value=\"2026-12-20\"");
    desk.get("/ui/seat-type?name=review").await.is(200, "at most 1 of 1");
    let dates = desk.get("/ui/usage?from=2026-12-02").await;
    dates.is(200, "href=\"/ui/usage?period=last-90-days#period\"");
    assert!(!dates.text.contains("aria-current=\"true\""));
}

#[tokio::test]
async fn holders_see_how_long_they_have_held_a_seat_and_can_return_it() {
    let mut desk = Desk::new().await;
    desk.install(json!({"label": "More", "seats": [{"type": "cad", "count": 1}]})).await;
    desk.api("PATCH", "seats/cad", json!({"lease_ms": DAY, "place_ms": DAY})).await;
    desk.api("POST", "users", json!({"name": "u", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    let take = r#"{"type": "cad", "client": "desk pid 7 (draw)", "queue": true}"#;
    for status in [201, 202] {
        assert_eq!(desk.cluster.ask_as("u", "POST", "/api/v1/sessions", take).await.0, status);
    }
    desk.go_to(3 * HOUR).await;
    let seats = desk.read("sessions?type=cad").await["items"].clone();
    assert_eq!([seats[0].get("held_ms"), seats[1].get("held_ms")], [Some(&json!(3 * HOUR)), None]);
    let [held, waiting] = [0, 1].map(|nth| seats[nth]["seat"].to_string());
    let others = desk.get("/ui/seat-type?name=cad").await;
    assert!(others.text.contains("release-seat") && !others.text.contains("return-seat"));
    let refused = desk.send(&desk.get(&format!("/ui/do/return-seat?name={held}")).await, &[]).await;
    assert!((400..500).contains(&refused.status), "{}", refused.text);

    desk.sign_in("u").await;
    let own = desk.get("/ui/seats").await;
    let row = rows(own.section("Your seats"))[0];
    assert!(row.contains("desk pid 7 (draw)") && row.contains(">3h</time>"), "{row}");
    for action in [format!("leave-queue?name={waiting}"), format!("return-seat?name={held}")] {
        own.is(200, &action);
        desk.act(&action, &[]).await;
    }
    assert_eq!(desk.read("sessions?type=cad").await["items"], json!([]));
}

#[tokio::test]
async fn a_policy_is_hidden_until_it_is_changed() {
    let desk = Desk::new().await;
    assert!(!desk.get("/ui/settings").await.text.contains("set-policy"));

    desk.act("set-policy?name=nuix_workers_beyond_free", &[("choice", "refuse")]).await;
    let page = desk.get("/ui/settings").await;
    let policies = rows(page.section("Policies"));
    assert!(policies.len() == 1 && policies[0].contains("Nuix"), "{policies:?}");
}

#[tokio::test]
async fn a_quota_has_the_same_unit_in_tiles_and_messages() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Large", "quota": "1436GB", "expires": "2026-12-10"})).await;
    let page = desk.get("/ui/").await;
    page.is(200, "3 GB of 1.5 TB");
    page.is(200, "from 1.5 TB to 100 GB");
}

#[tokio::test]
async fn the_unallocated_quota_is_shown_wherever_a_quota_is_chosen() {
    let desk = Desk::new().await;
    assert_eq!(desk.read("stacks/enterprise").await["unallocated_bytes"], 99_u64 << 30);
    for page in ["pools", "pool?name=web"] {
        desk.get(&format!("/ui/{page}")).await.is(200, "<bdi>99 GB</bdi>");
    }
    for form in ["create-pool", "edit-pool?name=web"] {
        desk.get(&format!("/ui/do/{form}")).await.is(200, "99 GB unallocated");
    }
}

#[tokio::test]
async fn slaves_and_the_hourly_chart_are_shown_once() {
    let desk = Desk::new().await;
    for page in ["/ui/pool?name=web", "/ui/slaves?name=web"] {
        assert_eq!(desk.get(page).await.text.matches("/ui/slave?name=web-1").count(), 1, "{page}");
    }
    assert!(!desk.get("/ui/usage").await.text.contains("Last 48 hours"));
}

#[tokio::test]
async fn one_search_covers_pools_and_slaves_from_ten_rows() {
    let desk = Desk::new().await;
    for count in 2..=10 {
        assert!(!desk.get("/ui/pools").await.text.contains("class=\"filter\""), "before slave {count}");
        desk.api("POST", "usage", json!({"slave": format!("host-{count}"), "sequence": 1, "rows": []})).await;
    }
    assert_eq!(desk.get("/ui/pools").await.text.matches("type=\"search\"").count(), 1);

    let found = desk.get("/ui/pools?search=web").await;
    found.is(200, "Search pools and slaves");
    assert_eq!([rows(found.section("Pools")).len(), rows(found.section("Slaves")).len()], [1, 1]);
}

#[tokio::test]
async fn a_tooltip_lists_the_whole_day_and_hours_are_labeled_at_midnight_and_noon() {
    let desk = Desk::new().await;
    desk.api("POST", "usage", json!({"slave": "db-1", "sequence": 1, "rows": [{"bytes": 1_u64 << 30}]})).await;
    let tooltip = "<title>2026-11-22\nweb-1: 3 GB\ndb-1: 1 GB\nTotal: 4 GB\nQuota: 100 GB</title>";
    desk.get("/ui/usage?by=slave").await.is(200, tooltip);

    let today = desk.get("/ui/").await;
    let ticks: Vec<&str> = between(today.section("Last 48 hours"), "\"middle\">", "<").collect();
    assert_eq!(ticks, ["Fri 12:00", "Sat 00:00", "Sat 12:00", "Sun 00:00"]);
}

/// Adds pools with a quota of 100 bytes. Those with higher numbers are fuller, and all but the first are over quota.
async fn add_pools(desk: &Desk, count: u64) {
    for number in 0..count {
        let name = format!("team-{number:02}");
        desk.api("POST", "pools", json!({"name": name, "stack": "enterprise", "quota": 100, "slaves": [name]})).await;
        desk.api("POST", "usage", json!({"slave": name, "sequence": 1, "rows": [{"bytes": 100 + number}]})).await;
    }
}

fn pool_names(section: &str) -> Vec<&str> {
    rows(section).into_iter().filter_map(|row| between(row, "/ui/pool?name=", "\"").next()).collect()
}

#[tokio::test]
async fn today_shows_the_worst_objects_and_links_to_the_rest() {
    let desk = Desk::new().await;
    add_pools(&desk, 10).await;
    let page = desk.get("/ui/").await;
    let section = page.section("Needs attention");
    assert!(rows(section)[0].contains(">Urgent<"), "{section}");
    assert_eq!(pool_names(section)[..3], ["web", "team-09", "team-08"]);
    assert!(section.contains("href=\"/ui/messages\">Show 7 more items"), "{section}");

    desk.get("/ui/messages").await.is(200, "More pools over their quota: 7");
    let all = desk.get("/ui/messages?category=pool_over_quota").await;
    assert_eq!(pool_names(all.section("All items of this kind"))[..4], ["web", "team-09", "team-08", "team-07"]);
}

#[tokio::test]
async fn pools_start_with_the_fullest_and_can_be_filtered_by_state() {
    let desk = Desk::new().await;
    add_pools(&desk, 3).await;
    let names = async |query: &str| pool_names(desk.get(&format!("/ui/pools{query}")).await.section("Pools")).join(" ");
    assert_eq!(names("").await, "web team-02 team-01 team-00 auto_generated_pool_enterprise");
    assert_eq!(names("?pools.state=over").await, "web team-02 team-01");
    assert_eq!(names("?pools.state=over&sort=pools.Pool").await, "team-01 team-02 web");
    assert_eq!(names("?pools.state=near").await, "team-00");
    assert_eq!(names("?pools.state=closed").await, "");
    assert_eq!(desk.get("/ui/export/pools.csv?state=over").await.text.lines().count(), 1 + 3);
}

#[tokio::test]
async fn a_pool_names_its_slaves_by_label_below_its_chart() {
    let desk = Desk::new().await;
    desk.api("PATCH", "slaves/web-1", json!({"label": "frontend"})).await;
    let page = desk.get("/ui/pool?name=web").await;
    let (_, below_chart) = page.text.split_once("<figure").expect("a chart");
    assert!(below_chart.contains("frontend, web-2"), "{}", page.text);
}

#[tokio::test]
async fn a_preview_names_the_pools_that_stay_over_their_quota() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/edit-pool?name=auto_generated_pool_enterprise").await;
    let preview = desk.send(&form, &[("quota", "50GB")]).await;
    preview.is(200, "Other pools would still have been over their quota: web on 1 day.");
    assert!(!preview.text.split_once("<main").unwrap().1.contains("notice warning"), "{}", preview.text);

    let form = desk.get("/ui/do/edit-pool?name=web").await;
    let preview = desk.send(&form, &[("quota", "5GB")]).await;
    assert!(preview.text.contains("Would be") && !preview.text.contains("Other pools"), "{}", preview.text);
}

#[tokio::test]
async fn a_page_shows_its_own_items_even_if_the_overview_only_counts_them() {
    let mut desk = Desk::new().await;
    add_pools(&desk, 10).await;
    let page = desk.get("/ui/pool?name=team-01").await;
    let own = page.section("Needs attention");
    assert!(own.contains("Pool team-01 is over its quota") && own.contains("Raise quota"), "{own}");
    assert!(!own.contains("team-09") && !own.contains("More pools"), "{own}");
    let namesake = desk.get("/ui/slave?name=team-01").await;
    assert!(
        !namesake.text.split_once("<main").unwrap().1.contains("Pool team-01 "),
        "a slave does not get the items of a pool"
    );

    desk.report(100, 500).await;
    for target in ["/ui/usage", "/ui/pools?pools.stack=enterprise"] {
        assert!(desk.get(target).await.section("Needs attention").contains("Stack enterprise is over its quota"));
    }

    desk.go_to(2 * DAY).await;
    let page = desk.get("/ui/slave?name=team-07").await;
    let own = rows(page.section("Notes"));
    assert!(own.len() == 2 && own.iter().all(|row| row.contains("Slave team-07 ")), "{own:?}");
}

#[tokio::test]
async fn the_pages_of_seat_types_and_sources_show_their_own_items() {
    let desk = Desk::new().await;
    for name in ["a", "b", "c", "d", "e"] {
        desk.install(json!({"label": name, "seats": [{"type": name, "count": 1}]})).await;
        desk.api("POST", "sessions", json!({"type": name})).await;
        let reading = json!({"kind": "splunk", "problem": "timeout"}).to_string();
        desk.cluster.ask_as("admin", "POST", &format!("/api/v1/sources/{name}/readings"), &reading).await;

        for (page, title, text) in
            [("seat-type", "Notes", "buy more seats"), ("source", "Needs attention", "cannot read it")]
        {
            let page = desk.get(&format!("/ui/{page}?name={name}")).await;
            let own = rows(page.section(title));
            assert!(own.len() == 1 && own[0].contains(text), "{own:?}");
        }
    }
}
