//! Verifies ID tokens, following OpenID Connect Core 3.1.3.7 and RFC 8725. `jsonwebtoken` checks the signature and the
//! registered claims; this module decides what it may accept.
//!
//! An ID token can be used repeatedly until it expires, so a node never stores or logs it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::native::rfc3339;
use serde_json::Value;

use super::claims::{Claims, quoted};
use super::{OidcError, ProviderSettings, rejected};

/// Maximum difference between the clocks of a provider and a node, in seconds.
const MAX_CLOCK_SKEW_S: u64 = 60;
/// Maximum number of keys of a provider. A token without a key id is tried against each.
const MAX_KEYS: usize = 100;

/// A provider's public key, and the only algorithm that it is used with.
pub(super) struct Key {
    id: Option<String>,
    algorithm: Algorithm,
    key: DecodingKey,
}

impl Key {
    /// Returns the RS256 and ES256 signing keys in a JSON Web Key Set. Other keys are skipped.
    pub(super) fn all_in(set: &Value) -> Vec<Key> {
        set["keys"].as_array().into_iter().flatten().filter_map(Key::from_jwk).take(MAX_KEYS).collect()
    }

    fn from_jwk(jwk: &Value) -> Option<Key> {
        let text = |name: &str| jwk[name].as_str();
        let (name, algorithm, key) = match (text("kty")?, text("crv")) {
            ("RSA", _) => (
                "RS256",
                Algorithm::RS256,
                DecodingKey::from_rsa_components(&unpadded(text("n")?)?, &unpadded(text("e")?)?),
            ),
            ("EC", Some("P-256")) => {
                ("ES256", Algorithm::ES256, DecodingKey::from_ec_components(text("x")?, text("y")?))
            }
            _ => return None,
        };

        let is_usable = text("use").is_none_or(|purpose| purpose == "sig") && text("alg").is_none_or(|alg| alg == name);
        if !is_usable {
            return None;
        }
        let key = key.ok()?;
        Some(Key { id: text("kid").map(str::to_owned), algorithm, key })
    }
}

/// Removes leading zeros from an integer in base64. Some providers include the sign byte of Java's `BigInteger`.
fn unpadded(integer: &str) -> Option<String> {
    let bytes = URL_SAFE_NO_PAD.decode(integer).ok()?;
    Some(URL_SAFE_NO_PAD.encode(&bytes[bytes.iter().position(|byte| *byte != 0)?..]))
}

/// A token with an acceptable header. Keys and URLs in the header are ignored.
pub(super) struct IdToken<'a> {
    text: &'a str,
    algorithm: Algorithm,
    key_id: Option<String>,
}

impl<'a> IdToken<'a> {
    pub(super) fn parse(text: &'a str) -> Result<IdToken<'a>, OidcError> {
        let header = URL_SAFE_NO_PAD.decode(text.split('.').next().unwrap_or_default()).ok();
        let header = header.and_then(|bytes| serde_json::from_slice(&bytes).ok()).map(Claims);
        let header = header.ok_or_else(|| rejected("the ID token is not a JWT"))?;

        let algorithm = match header.text("alg").unwrap_or_default().as_str() {
            "RS256" => Algorithm::RS256,
            "ES256" => Algorithm::ES256,
            other => {
                let other = quoted(other);
                return Err(rejected(format!("the ID token is signed with {other} (header alg); use RS256 or ES256")));
            }
        };

        // Access tokens and logout tokens are signed with the same keys.
        let is_generic = |kind: &String| ["jwt", "application/jwt", "jose"].contains(&&*kind.to_ascii_lowercase());
        if let Some(kind) = header.text("typ").filter(|kind| !is_generic(kind)) {
            return Err(rejected(format!("the token is of type {} (header typ), not an ID token", quoted(&kind))));
        }
        if header.get("crit").is_some() {
            return Err(rejected("the ID token requires an unsupported extension (header crit)"));
        }
        Ok(IdToken { text, algorithm, key_id: header.text("kid") })
    }

    /// Returns the claims, or `None` if none of the keys signed the token.
    pub(super) fn verify(&self, keys: &[Key], settings: &ProviderSettings) -> Result<Option<Claims>, OidcError> {
        let mut validation = Validation::new(self.algorithm);
        // The library accepts a token that lacks these, and ignores `nbf`, unless it is told otherwise.
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        validation.validate_nbf = true;
        validation.leeway = MAX_CLOCK_SKEW_S;
        validation.set_issuer(&[&settings.issuer]);
        validation.set_audience(&[settings.audience()]);

        let is_candidate =
            |key: &&Key| key.algorithm == self.algorithm && (self.key_id.is_none() || key.id == self.key_id);
        for key in keys.iter().filter(is_candidate) {
            match jsonwebtoken::decode(self.text, &key.key, &validation) {
                Ok(data) => return check_further(Claims(data.claims), settings).map(Some),
                Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {}
                Err(error) => return Err(describe(error.kind(), &Claims::unverified(self.text)?, settings)),
            }
        }
        Ok(None)
    }

    /// Returns the error for a token that none of the provider's keys signed.
    pub(super) fn not_signed_by(&self, provider: &str) -> OidcError {
        let id = self.key_id.as_deref().map_or_default(|id| format!(" (header kid {})", quoted(id)));
        rejected(format!("the ID token is not signed by a current key of provider {provider}{id}"))
    }
}

/// Adds the checks that `jsonwebtoken` lacks. That library accepts a list of issuers and additional audiences, and
/// ignores the claims `iat` (issue time) and `azp` (authorized party).
fn check_further(claims: Claims, settings: &ProviderSettings) -> Result<Claims, OidcError> {
    let audience = settings.audience();
    let authorized_party = if settings.is_for_people() { claims.text("azp") } else { None };

    if claims.text("iss").as_ref() != Some(&settings.issuer) {
        return Err(describe(&ErrorKind::InvalidIssuer, &claims, settings));
    }
    if authorized_party.as_ref().is_some_and(|authorized_party| authorized_party != audience) {
        return Err(rejected("the ID token was issued to another client (claim azp)"));
    }
    // A token with several audiences is also known to other services, which could replay it here. It is accepted only
    // if it is a person's token whose `azp` claim names this client.
    if authorized_party.is_none() && claims.list("aud").iter().any(|other| other != audience) {
        return Err(describe(&ErrorKind::InvalidAudience, &claims, settings));
    }

    match claims.get("iat").and_then(seconds) {
        None => Err(describe(&ErrorKind::MissingRequiredClaim("iat".to_owned()), &claims, settings)),
        Some(issued) if issued > jsonwebtoken::get_current_timestamp() + MAX_CLOCK_SKEW_S => {
            Err(rejected("the ID token was issued in the future (claim iat); check the clocks"))
        }
        Some(_) => Ok(claims),
    }
}

/// Returns the whole seconds of a time claim, which may have a fraction.
fn seconds(claim: &Value) -> Option<u64> {
    claim.as_number()?.to_string().split('.').next()?.parse().ok()
}

fn describe(error: &ErrorKind, claims: &Claims, settings: &ProviderSettings) -> OidcError {
    let time = |name| {
        let seconds = claims.get(name).and_then(seconds).unwrap_or_default();
        rfc3339(Moment(seconds.min(u32::MAX.into()) * 1_000))
    };
    let differs = |label: &str, claim: &str, expected: &str| {
        let found = quoted(&claims.list(claim).join(", "));
        let provider = &settings.name;
        format!("the ID token's {label} is {found} (claim {claim}), but provider {provider} expects only {expected:?}")
    };

    rejected(match error {
        ErrorKind::ExpiredSignature => format!("the ID token expired at {} (claim exp)", time("exp")),
        ErrorKind::ImmatureSignature => format!("the ID token is not valid until {} (claim nbf)", time("nbf")),
        ErrorKind::InvalidIssuer => differs("issuer", "iss", &settings.issuer),
        ErrorKind::InvalidAudience => differs("audience", "aud", settings.audience()),
        ErrorKind::MissingRequiredClaim(claim) | ErrorKind::InvalidClaimFormat(claim) => {
            format!("the ID token has no valid claim {claim}")
        }
        // The library's own messages may quote the token.
        _ => "the ID token is malformed".to_owned(),
    })
}
