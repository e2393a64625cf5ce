//! Converts the fields of a vendor's license to claims.
//!
//! Only the fields that are named here are taken, so neither a vendor's key nor a figure of use can reach a copy.

use std::collections::BTreeSet;

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::license::{Format, RESET_FEATURE};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::LicenseError;
use quartermaster_signing::claims::{Bound, ClaimsFile, missing, parse_time};
use quartermaster_signing::vendor::{VendorLicense, product};
use quartermaster_types::api::{License, Term, Timestamp};
use quartermaster_types::duration::DAY_MS;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::plain;

type Fields = Map<String, Value>;

const SPLUNK_TEXTS: &str = "type group_id stack_id label guid features sourcetypes";
const SPLUNK_NUMBERS: &str = "quota max_violations window_period creation_time expiration_time";
/// The terms that have no claim. Adding one would change the id of every copy, so that a revoked one could return.
const SPLUNK_UNCOPIED: [&str; 7] = [
    "add_ons",
    "disabled_features",
    "max_users",
    "max_retention_size",
    "max_stack_quota",
    "allowedRoles",
    "assignableRoles",
];
/// The groups and types of the licenses that come with Splunk.
const SPLUNK_BUILT_IN: [&str; 5] = ["free", "lite_free", "forwarder", "trial", "download-trial"];

/// The reasons for skipping a license that can still have a copy.
pub(super) const EXPIRED: &str = "it has expired";
pub(super) const RESET: &str = "it only resets warnings";

/// What an input says about one license.
#[derive(Debug)]
pub(super) struct Terms {
    pub(super) format: Format,
    /// The name for messages.
    pub(super) name: String,
    /// The claims that the input states. Null states that there is no such limit, whereas an absent claim is *hidden*.
    pub(super) stated: Fields,
    /// The values of hidden claims if no copy is installed.
    defaults: Fields,
    /// An identifier that is not signed: Splunk's `license_hash` beside a `guid`, or Redis's `cluster_name`.
    pub(super) alias: Option<String>,
    /// True if the input is a response of Splunk's or Elasticsearch's server, which can differ from the license file.
    pub(super) is_response: bool,
    /// True if Splunk ignores the quota that the license states.
    pub(super) is_unlimited: bool,
    /// The reason why the license is not copied.
    pub(super) skip: Option<&'static str>,
    pub(super) notes: Vec<String>,
}

impl Terms {
    pub(super) fn read(license: &VendorLicense, now: Moment) -> Result<Terms, LicenseError> {
        let fields = &license.fields;
        let mut terms = Terms {
            format: license.format,
            name: name(license),
            stated: Fields::new(),
            defaults: Fields::new(),
            alias: None,
            is_response: fields.contains_key("license_hash") || fields.contains_key("status"),
            is_unlimited: false,
            skip: None,
            notes: Vec::new(),
        };

        // Unlike the current time, this start gives two machines the same license, which cannot be installed twice.
        let today = Moment(now.0 - now.0 % DAY_MS);
        match license.format {
            Format::Splunk => terms.read_splunk(license, today)?,
            Format::Elastic => terms.read_elastic(fields)?,
            Format::Redis => terms.read_redis(fields)?,
            Format::Immuta => terms.read_immuta(fields, today)?,
            Format::Nuix => terms.read_nuix(fields, today)?,
            Format::Native | Format::Builtin => {
                return Err(LicenseError::Unreadable("this is not a vendor's license".to_owned()));
            }
        }

        let end = terms.stated.get(terms.expiry_claim()).and_then(|end| match end.as_u64() {
            Some(seconds) if terms.format == Format::Splunk => Some(seconds.saturating_mul(1_000)),
            Some(ms) => Some(ms),
            None => parse_time(end.as_str()?, Bound::Last),
        });
        if end.is_some_and(|end| end <= now.0) {
            terms.skip.get_or_insert(EXPIRED);
        }
        Ok(terms)
    }

    fn read_splunk(&mut self, license: &VendorLicense, today: Moment) -> Result<(), LicenseError> {
        let fields = &license.fields;
        let is_built_in = |field: &&str| SPLUNK_BUILT_IN.contains(&&*text(fields, field).to_lowercase());
        let is_reset =
            fields.get("features").and_then(Value::as_array).is_some_and(|all| all.contains(&RESET_FEATURE.into()));
        if ["group_id", "type"].iter().any(is_built_in) {
            self.skip = Some("it is a Free, Forwarder or Trial license");
            return Ok(());
        }
        if is_reset || text(fields, "label").ends_with("Reset Warnings") {
            self.skip = Some(RESET);
            // Only a mirror copies such a license, and it reads no files.
            if !self.is_response {
                return Ok(());
            }
        }

        self.take(fields, SPLUNK_TEXTS);
        if self.skip == Some(RESET) && !is_reset {
            self.stated.insert("features".to_owned(), json!([RESET_FEATURE]));
        }
        for name in SPLUNK_NUMBERS.split(' ') {
            // An Atom feed has only strings.
            let number = text(fields, name).parse::<u64>().ok().map(Value::from);
            self.stated.extend(number.or_else(|| fields.get(name).cloned()).map(|value| (name.to_owned(), value)));
        }
        self.defaults.insert("creation_time".to_owned(), today.seconds().into());

        // A server has already combined a file's limits in time. If one counts from the first use, only it knows the end.
        if !self.is_response {
            let (ClaimsFile(mut claims), _) = license.claims(today)?;
            let is_relative = fields.get("relative_expiration_interval").and_then(Value::as_u64) > Some(0);
            self.stated.remove("expiration_time");
            let target = if is_relative { &mut self.defaults } else { &mut self.stated };
            target.extend(claims.remove_entry("expiration_time"));
        }

        let hash = fields.get("license_hash").and_then(Value::as_str).map(str::to_owned);
        if text(fields, "guid").is_empty() {
            let guid = hash.unwrap_or_else(|| derived_id(&json!(self.stated).to_string()));
            self.stated.insert("guid".to_owned(), guid.into());
        } else {
            self.alias = hash;
        }

        self.is_unlimited = is_true(fields, "is_unlimited");
        if self.is_unlimited {
            self.notes.push("it is unlimited, but its copy has the quota that it states".to_owned());
        }
        let uncopied: Vec<&str> =
            SPLUNK_UNCOPIED.into_iter().filter(|name| fields.get(*name).is_some_and(is_term)).collect();
        if !uncopied.is_empty() {
            self.notes.push(format!("the copy lacks these terms: {}", uncopied.join(", ")));
        }
        Ok(())
    }

    fn read_elastic(&mut self, fields: &Fields) -> Result<(), LicenseError> {
        if ["basic", "trial"].contains(&&*text(fields, "type").to_lowercase()) {
            self.skip = Some("it is a basic or trial license");
            return Ok(());
        }

        self.take(fields, "uid type issued_to max_nodes max_resource_units");
        self.take(fields, "issue_date_in_millis start_date_in_millis expiry_date_in_millis");
        self.stated.insert("issuer".to_owned(), "quartermaster".into());
        if self.may_hide_enterprise() {
            self.notes.push(
                "Elasticsearch 7 also reports enterprise as platinum, unless you add accept_enterprise=true".to_owned(),
            );
        }
        self.require("uid issue_date_in_millis")
    }

    fn read_redis(&mut self, fields: &Fields) -> Result<(), LicenseError> {
        self.take(
            fields,
            "owner features activation_date expiration_date shards_limit ram_shards_limit flash_shards_limit",
        );
        self.alias = fields.get("cluster_name").and_then(Value::as_str).map(str::to_owned);
        let activation = text(fields, "activation_date");
        let starts_ms = parse_time(activation, Bound::First).unwrap_or_default();
        self.stated.insert("id".to_owned(), derived_id(&format!("{} {starts_ms}", text(fields, "owner"))).into());
        self.stated.insert("issued".to_owned(), activation.into());

        if is_true(fields, "expired") {
            self.skip = Some(EXPIRED);
            return Ok(());
        }
        self.require("activation_date expiration_date")
    }

    fn read_immuta(&mut self, fields: &Fields, today: Moment) -> Result<(), LicenseError> {
        if is_true(fields, "deleted") || is_true(fields, "invalidated") {
            self.skip = Some("it has been deleted or invalidated");
            return Ok(());
        }

        self.take(fields, "uuid createdAt expires seats softSeats features handlers");
        self.take(fields, "hardExpiration hardDelete notice noticeOnExpire");
        self.require("uuid")?;
        self.defaults.insert("createdAt".to_owned(), json!(Timestamp::from(today)));

        // The examples in Immuta's documentation are not valid UUIDs.
        if Uuid::try_parse(text(fields, "uuid")).is_err() {
            self.stated.insert("uuid".to_owned(), derived_id(&fields["uuid"].to_string()).into());
        }
        Ok(())
    }

    fn read_nuix(&mut self, fields: &Fields, today: Moment) -> Result<(), LicenseError> {
        // The response's own `count` and `workers` are those that are free.
        for (claim, field) in [("count", "configuredCount"), ("workers", "configuredWorkers")] {
            let owned = fields.get(field).filter(|value| !value.is_null()).ok_or_else(|| missing(field))?;
            self.stated.insert(claim.to_owned(), owned.clone());
        }
        if self.stated["count"] == 0 {
            self.skip = Some("it has no seats; if a copy is installed, that stays until you remove it");
        }

        self.take(fields, "shortname description audited auditThreshold");
        self.take(fields, "expiry canChooseWorkers concurrentUserLimit legalHoldHoldCountLimit");
        self.stated.insert("id".to_owned(), derived_id(text(fields, "shortname")).into());
        self.defaults.insert("issued".to_owned(), json!(Timestamp::from(today)));

        // Without a token, null hides a term. With one, `canChooseWorkers` has a value, and null means no limit.
        if !fields.get("canChooseWorkers").is_some_and(Value::is_boolean) {
            self.stated.retain(|_, value| !value.is_null());
        }
        Ok(())
    }

    /// States the fields whose names are in this space-separated list.
    fn take(&mut self, fields: &Fields, names: &str) {
        for (name, value) in names.split(' ').filter_map(|name| fields.get_key_value(name)) {
            let mut value = match value.as_str().map(str::trim) {
                Some("") => Value::Null,
                Some(text) => text.into(),
                None => value.clone(),
            };
            // A claim must not list a name twice.
            if let Value::Array(items) = &mut value {
                let mut seen = BTreeSet::new();
                items.retain(|item| seen.insert(item.to_string()));
            }
            self.stated.insert(name.clone(), value);
        }
    }

    /// Requires claims that would otherwise get another value each time that they are signed.
    fn require(&self, names: &str) -> Result<(), LicenseError> {
        match names.split(' ').find(|name| self.stated.get(*name).is_none_or(Value::is_null)) {
            Some(name) => Err(missing(name)),
            None => Ok(()),
        }
    }

    const fn expiry_claim(&self) -> &'static str {
        match self.format {
            Format::Splunk => "expiration_time",
            Format::Elastic => "expiry_date_in_millis",
            Format::Redis => "expiration_date",
            Format::Immuta | Format::Native | Format::Builtin => "expires",
            Format::Nuix => "expiry",
        }
    }

    pub(super) fn hides_expiry(&self) -> bool {
        !self.stated.contains_key(self.expiry_claim())
    }

    /// Returns true for the form in which Elasticsearch 7 shows both platinum and enterprise licenses by default.
    fn may_hide_enterprise(&self) -> bool {
        self.is_response && text(&self.stated, "type") == "platinum" && !self.stated.contains_key("max_resource_units")
    }

    /// Returns the claims to sign. Hidden claims keep the values of the installed copy.
    pub(super) fn claims(&self, copy: Option<&License>) -> ClaimsFile {
        let mut claims = self.defaults.clone();
        claims.extend(copy.into_iter().flat_map(|copy| self.inherited(copy)));
        claims.extend(self.stated.clone());

        if self.may_hide_enterprise() && copy.is_some_and(|copy| copy.kind == "enterprise") {
            let units = claims.remove("max_nodes").unwrap_or_default();
            claims.extend([("type".to_owned(), "enterprise".into()), ("max_resource_units".to_owned(), units)]);
        }
        claims.retain(|_, value| !value.is_null() && value != "");
        ClaimsFile(claims)
    }

    /// Returns the claims of a copy that an input can hide.
    fn inherited(&self, copy: &License) -> Fields {
        let mut parts = vec![match self.format {
            Format::Splunk => {
                json!({ "creation_time": copy.created, "expiration_time": copy.expires, "label": copy.label })
            }
            Format::Elastic => {
                json!({ "start_date_in_millis": (copy.starts > copy.created).then(|| copy.starts.millis()) })
            }
            Format::Redis => json!({ "owner": copy.owner }),
            Format::Immuta => json!({ "createdAt": copy.created, "expires": copy.expires }),
            Format::Nuix => json!({ "issued": copy.created, "expiry": copy.expires }),
            Format::Native | Format::Builtin => Value::Null,
        }];

        parts.extend(copy.terms.iter().map(|term| match term {
            Term::Volume { stack, max_violations, window_days, features, sourcetypes, .. } => json!({
                "stack_id": stack, "max_violations": max_violations, "window_period": window_days,
                "features": features, "sourcetypes": sourcetypes,
            }),
            Term::Level { level, limit } if self.format == Format::Redis => json!({ format!("{level}_limit"): limit }),
            Term::Features { features } => json!({ "features": features }),
            Term::Accounts { soft_accounts, hard_expiration, hard_delete, .. } => {
                json!({ "softSeats": soft_accounts, "hardExpiration": hard_expiration, "hardDelete": hard_delete })
            }
            Term::Seats { description, can_choose_workers, audited, audit_threshold_bytes, .. } => json!({
                "description": description, "canChooseWorkers": can_choose_workers,
                "audited": audited, "auditThreshold": audit_threshold_bytes,
            }),
            Term::Limits { users, legal_holds, .. } => {
                json!({ "concurrentUserLimit": users, "legalHoldHoldCountLimit": legal_holds })
            }
            _ => Value::Null,
        }));
        parts.iter().filter_map(Value::as_object).flat_map(Fields::clone).collect()
    }
}

pub(super) fn name(license: &VendorLicense) -> String {
    let field = match license.format {
        Format::Splunk | Format::Native | Format::Builtin => "label",
        Format::Elastic => "type",
        Format::Redis => "owner",
        Format::Immuta => "uuid",
        Format::Nuix => "shortname",
    };
    let product = product(license.format);
    match &*plain(text(&license.fields, field)) {
        "" => product.to_owned(),
        own if license.format == Format::Redis => format!("{product} for {own}"),
        own if own.starts_with(product) => own.to_owned(),
        own => format!("{product} {own}"),
    }
}

/// Returns a UUID that depends only on the text. Installed copies are found by it, so it must never change.
fn derived_id(text: &str) -> String {
    let hash = sha256(&[text.as_bytes()]);
    uuid::Builder::from_custom_bytes(std::array::from_fn(|index| hash[index])).into_uuid().to_string()
}

fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default().trim()
}

/// Returns false for the values by which Splunk says that a term does not apply: nothing, zero, or the largest number.
fn is_term(value: &Value) -> bool {
    let is_limit = |number: f64| number > 0.0 && number != f64::from(u32::MAX) && number < i64::MAX as f64;
    match value {
        Value::Null | Value::Bool(_) => false,
        Value::Number(number) => number.as_f64().is_some_and(is_limit),
        Value::String(text) => text.parse().map_or(!text.is_empty(), is_limit),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn is_true(fields: &Fields, name: &str) -> bool {
    fields.get(name).is_some_and(|value| value == true || value == 1 || value == "1" || value == "true")
}
