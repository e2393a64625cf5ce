//! The context of one request by a signed-in user: their identity, the time being shown, and whether writes are possible.
//!
//! Every screen and form receives a `Visit`, reads the API through it, and is rendered by `Visit::show`.

use std::sync::Arc;
use std::time::Duration;

use hyper::{Method, StatusCode};
use quartermaster_api::auth::{AuthError, Credentials};
use quartermaster_api::error::ApiError;
use quartermaster_api::response::Response;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::slave;
use quartermaster_replica::Consistency;
use quartermaster_system::zone::Zone;
use quartermaster_types::api::{Attention, AttentionItem, Identity, Timestamp};
use quartermaster_types::duration;
use tokio::time::Instant;

use super::api::{Api, Problem, Result, header};
use super::forms::{self, ActionId};
use super::list;
use super::screens::{self, attention};
use super::session::SWITCHED;
use super::url::Url;
use super::view::{Cell, Clock, Frame, Link, Notice, Page, Sorting, Tone, framed_page};

/// How long a page waits for a leader before it shows this node's own state. A failover takes about a quarter of this.
const FAILOVER: Duration = Duration::from_secs(2);

pub(super) struct Visit {
    pub(super) api: Api,
    /// The API's response to `whoami`.
    pub(super) identity: Identity,
    /// The moment that is shown, in the cluster's zone.
    pub(super) clock: Clock,
    /// The age of this node's state, if no leader has confirmed it.
    age: Option<Duration>,
    /// The last journal record that a historical page includes.
    record: Option<String>,
    /// This node's present state. Pages read the API instead, and only use this for links and remarks.
    state: Arc<State>,
    /// The items that need attention, or `None` if the user may not see them.
    pub(super) attention: Option<Vec<AttentionItem>>,
}

impl Visit {
    /// Authenticates the user, after waiting briefly for this node's state to be current.
    pub(super) async fn begin(api: Api) -> Result<Visit> {
        if api.credential.is_none() {
            return Err(Problem::new(StatusCode::UNAUTHORIZED, "sign in first"));
        }

        let replica = &api.cx.replica;
        let deadline = Instant::now() + FAILOVER;
        let is_fresh = api.has_majority() && replica.view(Consistency::Linearizable, deadline).await.is_ok();

        // `Verified` credentials belong to a read-only session that this node issued while it had no leader. Such a
        // session ends as soon as there is a leader again.
        let is_local = matches!(api.credential, Some(Credentials::Verified(_)));
        if is_local && is_fresh {
            return Err(Problem::new(StatusCode::UNAUTHORIZED, "sign in again"));
        }

        let identity = api.get(Url::api("whoami")).await?;
        let view = replica.view(Consistency::Stale, deadline).await.map_err(|error| Problem::of(&api.head, error))?;
        let clock = Clock {
            now: view.state.now.into(),
            zone: Zone::named(&view.state.settings.zone),
            calendar: view.state.calendar,
        };
        let age = if is_fresh { None } else { Some(view.age) };
        Ok(Visit { identity, clock, age, record: None, state: view.state, attention: None, api })
    }

    pub(super) fn knows_slave(&self, id: &str) -> bool {
        self.state.slaves.contains_key(id)
    }

    /// Returns a slave's label, or else its id.
    pub(super) fn label<'a>(&'a self, id: &'a str) -> &'a str {
        slave::label(&self.state, id)
    }

    pub(super) fn is_disabled(&self, user: &str) -> bool {
        !self.is_historical() && self.state.accounts.users.get(user).is_some_and(|user| user.disabled)
    }

    /// Applies the `at` parameter, if present, to all further reads.
    pub(super) async fn go_to_moment(&mut self) -> Result<()> {
        if self.param("at").is_empty() {
            return Ok(());
        }

        // Any cheap read will do: only the headers matter, which say to what time and record `at` resolves.
        let past = Api { at: self.param("at").to_owned(), ..self.api.clone() };
        let response = past.read(Url::api("rights")).await?;
        let time = header(&response, "quartermaster-at-time").and_then(|time| time.parse().ok());
        self.clock.now = time.unwrap_or(self.clock.now);
        self.record = header(&response, "quartermaster-at-record").map(str::to_owned);
        self.api = past;
        Ok(())
    }

    /// Fetches the attention items for the page header.
    pub(super) async fn load_attention(&mut self) {
        if self.may(Right::View) {
            self.attention = self.api.get::<Attention>(Url::api("attention")).await.ok().map(|all| all.items);
        }
    }

    /// Hashes these parts with the session's token, so that nobody else can forge or predict the result.
    pub(super) fn seal(&self, parts: &[&str]) -> String {
        let secret = if let Some(Credentials::Token(token)) = &self.api.credential { token } else { "" };
        hex::encode(&sha256(&[parts.join("\n").as_bytes(), b"\n", secret.as_bytes()])[..12])
    }

    /// Returns true if no leader has confirmed this node's state, so the page may be out of date.
    pub(super) const fn is_stale(&self) -> bool {
        self.age.is_some()
    }

    pub(super) fn is_historical(&self) -> bool {
        !self.api.at.is_empty()
    }

    /// Returns the reason why writes are not possible, or `None` if they are.
    pub(super) fn read_only(&self) -> Option<Problem> {
        let is_local = matches!(self.api.credential, Some(Credentials::Verified(_)));
        // During an election, a submitted form is still passed to the API, which waits longer for a leader than `begin`
        // does.
        let may_wait = self.api.head.method == Method::POST && !is_local && self.api.has_majority();
        if self.is_historical() {
            Some(Problem::bad_input("changes are not possible in a historical view"))
        } else if self.is_stale() && !may_wait {
            Some(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "changes are not possible until the cluster has a leader again",
            ))
        } else {
            None
        }
    }

    pub(super) fn may(&self, right: Right) -> bool {
        right.is_granted(|right| self.identity.rights.iter().any(|name| name == right.name()))
    }

    /// Returns the error for a missing permission. A submitted form is recorded here, because the API never sees it.
    pub(super) fn forbidden(&self, needs: Right) -> Problem {
        let error = ApiError::from(AuthError::Forbidden { needs });
        if self.api.head.method == Method::POST {
            self.api.cx.rejected_writes.record(&self.api.head, &self.identity.username, &error);
        }
        Problem::of(&self.api.head, error)
    }

    /// Returns a query parameter of the page, or an empty string.
    pub(super) fn param(&self, name: &str) -> &str {
        self.api.head.param(name).unwrap_or_default()
    }

    /// Returns the name of the page's object. It is a query parameter, because browsers remove names like `..` from paths.
    pub(super) fn name(&self) -> Result<&str> {
        Some(self.param("name")).filter(|name| !name.is_empty()).ok_or_else(Problem::no_page)
    }

    /// Returns this page's URL without the parameters of a success notice. Setting an empty value removes a parameter.
    pub(super) fn here(&self) -> Url {
        Url::of(&self.api.head)
            .with("done", "")
            .with("record", "")
            .with("warning", "")
            .with("seal", "")
            .with(SWITCHED, "")
    }

    /// Returns the URL of another page as of the same time.
    pub(super) fn page(&self, page: &'static str) -> Url {
        Url::page(page).with("at", &self.api.at)
    }

    /// Returns a name that links to its page.
    pub(super) fn named(&self, page: &'static str, name: &str) -> Cell {
        self.linked(Cell::text(name), page, name)
    }

    /// Links a cell to an object's page, unless that is gone or the user may not see it.
    fn linked(&self, cell: Cell, page: &'static str, name: &str) -> Cell {
        let has_page = match page {
            _ if name.is_empty() => false,
            _ if self.is_historical() => true,
            "slave" => self.may(Right::View) && self.knows_slave(name),
            "pool" => self.state.pools.by_name.contains_key(name),
            _ => true,
        };
        if has_page { cell.link(self.page(page).with("name", name)) } else { cell }
    }

    /// Returns a slave's label, linked to its page.
    pub(super) fn slave(&self, id: &str, label: Option<&str>) -> Cell {
        let label = label.filter(|label| !label.trim().is_empty()).unwrap_or(id);
        self.linked(Cell::text(label), "slave", id)
    }

    /// Returns the sort order of a table. `default` is a column heading, with a leading `-` for descending order.
    pub(super) fn sorting(&self, table: &str, default: &str) -> Sorting {
        Sorting::new(list::first_pages(self.here()), table, default)
    }

    /// Returns a link to the journal records about an object.
    pub(super) fn history(&self, object: &str) -> Option<Link> {
        self.may(Right::ReadJournal).then(|| Link::new("Journal", self.page("journal").with("journal.object", object)))
    }

    /// Returns buttons for those actions on the named object that the user may perform.
    pub(super) fn actions(&self, ids: &[ActionId], name: &str) -> Vec<Link> {
        ids.iter().filter_map(|id| forms::button(self, *id, name)).collect()
    }

    /// Renders a page, or the error that prevented it, inside the common frame.
    pub(super) fn show(&self, page: Result<Page>) -> Response {
        let mut page = page.unwrap_or_else(Page::from);
        page.localize_times(&self.clock);
        page.notices.splice(0..0, self.banners());
        page.is_live &= !self.is_historical();

        let status = self.api.cx.replica.status();
        let own = status.members.iter().find(|member| member.id == status.node);
        let others = status.members.iter().filter(|member| member.id != status.node && member.down_since.is_none());
        let frame = Frame {
            cluster: &self.state.cluster_name,
            user: self.named("user", &self.identity.username),
            node: own.map_or("this node", |own| &own.member.name),
            others: others.map(|other| (&*other.member.name, other.member.api.trim_end_matches('/'))).collect(),
            can_look_back: self.may(Right::View),
            takes_writes: !self.is_stale(),
            data_time: self.data_time(),
            navigation: screens::navigation(self),
            attention: self.attention.as_ref().map(|items| attention::summary(self, items)),
            here: list::first_pages(self.here()).with("at", ""),
            at: if self.is_historical() { self.clock.zone.format(self.clock.now, "%FT%T") } else { String::new() },
        };
        framed_page(&page, frame)
    }

    /// Formats the time that the page's data is from.
    fn data_time(&self) -> String {
        let age = if self.is_historical() { Duration::ZERO } else { self.age.unwrap_or_default() };
        let at = Timestamp::from_millis(self.clock.now.millis().saturating_sub(duration::millis(age)));
        // Some zones have only an offset, such as `-11`, in place of an abbreviation.
        let zone = self.clock.zone.abbreviation(at);
        let prefix = if zone.starts_with(['+', '-']) { "UTC" } else { "" };
        format!("{} {prefix}{zone}", self.clock.zone.format(at, "%F %T"))
    }

    fn banners(&self) -> impl Iterator<Item = Notice> {
        let stale = self.age.map(|age| {
            let age = duration::rough(age.as_secs());
            Notice::new(Tone::Bad, "The console is read-only.")
                .more(format!("This node has no leader. The data shown is {age} old."))
                .link("See the cluster", Url::page("cluster"))
        });
        let past = self.record.as_ref().map(|record| {
            Notice::new(Tone::Info, "This is a historical view.")
                .more(format!("It shows the state at {}, after record {record}.", self.data_time()))
                .link("Back to now", self.here().with("at", ""))
        });
        stale.into_iter().chain(past).chain(forms::success_notice(self))
    }
}
