//! The examples and claims that the help of `license` shows.

pub(super) const SIGN_EXAMPLES: &str = "\
Examples:
  quartermaster license sign --key issuer.pem --claims acme.toml --out acme.lic
  printf 'label = \"Acme\"\\nquota = \"10TB\"\\n' | quartermaster license sign --key issuer.pem --claims -

Claims of the native format, in TOML or JSON:
  quota           bytes a day, as \"10TB\", \"500MB\" (powers of 1024) or a number; required without seats
  id              a UUID; random when absent
  label, owner    texts for people
  kind (or type)  such as \"enterprise\", the default
  issued          a date or a time in RFC 3339; now when absent
  starts, expires the same; absent: from the issue date, without an end. Dates are whole days in UTC
  group, stack    \"Enterprise\" and \"enterprise\" when absent
  max_violations  5 when absent, within window_period days, 30 when absent
  features        a list; absent: the usual Enterprise features, or none without a quota
  sourcetypes     a list; absent or empty: all
  [[seats]]       floating seats, a table for each type: type and count; workers (0 when absent), description,
                  can_choose_workers (true), audited (false), audit_threshold (bytes)
  issue           a number that counts up, with the same id; a higher one replaces the lower ones
  sites           a list of what `cluster site` prints: only these may install it. For your own program, with:
  releases_until  a date; it covers the versions released until then. All when absent
  grace           how long the program runs on without the cluster, such as \"4h\"; 0 when absent
  borrow_for      the longest borrow, such as \"7d\"; absent: seats cannot be borrowed

Claims of the immuta format:
  seats           required; softSeats (0), features, handlers, uuid (random), createdAt (now), expires (never),
                  hardExpiration and hardDelete (false), notice, noticeOnExpire

Claims of the nuix format:
  shortname       required, and count; workers (0), description, canChooseWorkers (true), audited (false),
                  auditThreshold (bytes), expiry (never; a date, RFC 3339 or ms), concurrentUserLimit,
                  legalHoldHoldCountLimit, id (random), issued (now)

Claims of --format splunk, in its own names; only quota is required:
  type            such as \"enterprise\", the default, or \"fixed-sourcetype\"
  group_id        the group of the stack when absent
  stack_id        the type's own stack when absent
  quota           as above
  max_violations  5 when absent, within window_period days, 30 when absent
  label, guid     texts; random when absent
  creation_time   seconds since 1970, a date or RFC 3339; now when absent
  expiration_time the same; absent: never
  features, sourcetypes
                  as above

Claims of format elastic (RSA key), in the product's own keys:
  type            missing, trial, basic, standard, dev, silver, gold, platinum or enterprise
  issued_to, issuer
  max_nodes, or for enterprise max_resource_units
  expiry_date_in_millis or expiry_date; basic may have none
  uid, issue_date_in_millis (or issue_date), start_date_in_millis (or start_date), version (2 to 5): may be absent

Claims of format redis (Ed25519 key), in the product's own keys:
  expiration_date a date, or RFC 3339 in whole seconds; activation_date: now when absent
  owner, cluster_name, shards_limit, ram_shards_limit, flash_shards_limit, features: may be absent
  issue           a number that counts up; a lower one never replaces a higher one";

pub(super) const REVOKE_EXAMPLES: &str = "\
Examples:
  quartermaster license revoke 3f2a --yes
  quartermaster license revoke 3f2a --series";

pub(super) const ADD_EXAMPLES: &str = "\
Examples:
  quartermaster license add acme.lic
  quartermaster license add --dry-run acme.lic
  quartermaster license add renewal.lic --instead-of 3f2a --replay 30d
  quartermaster license add licenses/*.lic -o json";
