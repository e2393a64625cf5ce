//! Help text for `license`: examples, and the claims that `license sign` accepts.

pub(crate) const EXAMPLES: &str = "\
Examples:
  quartermaster license issue --seats sim=4
  quartermaster license issue --from splunk.lic redis.json
  quartermaster license keygen --out issuer.pem
  quartermaster license sign --key issuer.pem --claims acme.toml --out acme.lic
  quartermaster license inspect acme.lic --key issuer.pem.pub
  quartermaster license add acme.lic
  quartermaster license add larger.lic --instead-of 3f2a
  quartermaster license add renewal.lic --instead-of 3f2a --replay 30d
  quartermaster license grant splunk_free
  quartermaster license list
  quartermaster license show 3f2a
  quartermaster license accept-expiry 3f2a
  quartermaster license remove 3f2a
  quartermaster license revoke 3f2a --series
  quartermaster license text 3f2a > acme.lic";

pub(crate) const SIGN_EXAMPLES: &str = "\
Examples:
  quartermaster license sign --key issuer.pem --claims acme.toml --out acme.lic
  echo 'quota = \"10TB\"' | quartermaster license sign --key issuer.pem --claims -
  quartermaster license sign --format redis --key issuer.pem --claims redis.toml --request-body

Claims of the native format (defaults in parentheses):
  quota            daily quota, such as \"10TB\" (powers of 1024); required unless there are seats
  id               UUID of the license series (random)
  label, owner     free text
  kind or type     license type (\"enterprise\")
  issued           date or RFC 3339 time (now); dates are whole days in UTC
  starts, expires  date or RFC 3339 time (the issue date, never)
  group, stack     license group and stack (\"Enterprise\", \"enterprise\")
  max_violations   number of warnings (5) within window_period days (30)
  features         list of features (the Enterprise features, or none without a quota)
  sourcetypes      list of allowed sourcetypes (all)
  [[seats]]        one table per seat type: type, count, workers (0), description,
                   can_choose_workers (true), audited (false), audit_threshold in bytes
  issue            revision number; a higher revision replaces lower ones with the same id
  sites            list of sites that may install the license, as printed by `cluster site`

Claims for a program that verifies its own license (use them with `sites`):
  releases_until   last release date that the license covers (no limit)
  grace            how long the program may run without the cluster, such as \"4h\" (0)
  borrow_for       maximum borrowing time, such as \"7d\" (no borrowing)

Claims of the immuta format:
  required         seats
  optional         softSeats (0), features, handlers, uuid (random), createdAt (now),
                   expires (never), hardExpiration (false), hardDelete (false), notice,
                   noticeOnExpire

Claims of the nuix format:
  required         shortname, count
  optional         workers (0), description, canChooseWorkers (true), audited (false),
                   auditThreshold in bytes, expiry as a date, RFC 3339 time or milliseconds (never),
                   concurrentUserLimit, legalHoldHoldCountLimit, id (random), issued (now)

Claims of the splunk format:
  quota            daily quota; required
  type             license type, such as \"fixed-sourcetype\" (\"enterprise\")
  group_id         license group (the stack's group)
  stack_id         stack (the type's stack)
  max_violations   number of warnings (5) within window_period days (30)
  label, guid      free text (random)
  creation_time    Unix time in seconds, date or RFC 3339 time (now)
  expiration_time  Unix time in seconds, date or RFC 3339 time (never)
  optional         features and sourcetypes, as in the native format

Claims of the elastic format (RSA key):
  type             missing, trial, basic, standard, dev, silver, gold, platinum or enterprise
  required         issued_to, issuer, max_nodes (max_resource_units for enterprise),
                   expiry_date_in_millis or expiry_date (optional for basic)
  optional         uid, issue_date_in_millis or issue_date, start_date_in_millis or start_date,
                   version from 2 to 5
  The file can also be a body for PUT /_license with one license, whose signature is replaced.

Claims of the redis format (Ed25519 key):
  expiration_date  date or RFC 3339 time in whole seconds; required
  issue            revision number; a lower revision never replaces a higher one
  optional         activation_date (now), owner, cluster_name, shards_limit, ram_shards_limit,
                   flash_shards_limit, features";
