//! An OpenID Connect provider whose keys and responses a test controls. `scripts/soak oidc` uses real ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeySize, PublicKeyComponents};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::{Mutex, MutexGuard};
use quartermaster_testkit::{MockRequest, MockServer, Reaction, unix_seconds};
use serde_json::{Value, json};

/// The audience of the tokens for jobs.
pub(super) const AUDIENCE: &str = "https://qm.example";

pub(super) fn base64(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Returns an object with some fields changed. A null removes a field.
pub(super) fn with(mut object: Value, changes: &Value) -> Value {
    let fields = object.as_object_mut().expect("an object");
    fields.extend(changes.as_object().expect("an object").clone());
    fields.retain(|_, value| !value.is_null());
    object
}

pub(super) enum Key {
    Rsa(RsaKeyPair),
    Ec(EcdsaKeyPair),
}

impl Key {
    pub(super) fn rsa() -> Key {
        Key::Rsa(RsaKeyPair::generate(KeySize::Rsa2048).expect("a key"))
    }

    pub(super) fn ec() -> Key {
        Key::Ec(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).expect("a key"))
    }

    /// Returns the public key as a JWK.
    pub(super) fn public(&self) -> Value {
        match self {
            Key::Rsa(key) => {
                let PublicKeyComponents::<Vec<u8>> { n, e } = key.public_key().into();
                json!({"kty": "RSA", "use": "sig", "alg": "RS256", "kid": base64(&n[..9]), "n": base64(n), "e": base64(e)})
            }
            Key::Ec(key) => {
                let (x, y) = key.public_key().as_ref()[1..].split_at(32);
                json!({"kty": "EC", "crv": "P-256", "kid": base64(&x[..9]), "x": base64(x), "y": base64(y)})
            }
        }
    }

    /// Signs claims, with these changes to the usual header.
    pub(super) fn sign(&self, header: &Value, claims: &Value) -> String {
        let algorithm = if matches!(self, Key::Rsa(_)) { "RS256" } else { "ES256" };
        let header = with(json!({"alg": algorithm, "typ": "JWT", "kid": self.public()["kid"]}), header);
        let message = format!("{}.{}", base64(header.to_string()), base64(claims.to_string()));
        let random = SystemRandom::new();
        let signature = match self {
            Key::Rsa(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, message.as_bytes(), &mut signature).expect("signed");
                base64(signature)
            }
            Key::Ec(key) => base64(key.sign(&random, message.as_bytes()).expect("signed")),
        };
        format!("{message}.{signature}")
    }
}

#[derive(Default)]
pub(super) struct Served {
    /// The responses by path. That of `/token` is sent only once, because a code can be redeemed only once.
    pub(super) pages: BTreeMap<&'static str, Value>,
    /// If true, connections are closed without a response.
    pub(super) is_down: bool,
    /// Selects the requests that get a 401.
    pub(super) rejects: Option<fn(&MockRequest) -> bool>,
}

pub(super) struct Provider {
    pub(super) server: MockServer,
    pub(super) key: Key,
    served: Arc<Mutex<Served>>,
}

impl Provider {
    pub(super) fn start(key: Key) -> Provider {
        let served = Arc::new(Mutex::new(Served::default()));
        let shared = Arc::clone(&served);
        let server = MockServer::start(move |request| respond(request, &shared));

        let url = &server.url;
        let metadata = json!({
            "issuer": url, "jwks_uri": format!("{url}/keys"), "authorization_endpoint": format!("{url}/auth"),
            "token_endpoint": format!("{url}/token"), "userinfo_endpoint": format!("{url}/me"),
            "authorization_response_iss_parameter_supported": true,
        });
        served.lock().pages =
            [("/.well-known/openid-configuration", metadata), ("/keys", json!({"keys": [key.public()]}))].into();
        Provider { server, key, served }
    }

    pub(super) fn served(&self) -> MutexGuard<'_, Served> {
        self.served.lock()
    }

    /// Returns the claims of a job in project 42, with some changes.
    pub(super) fn claims(&self, changes: &Value) -> Value {
        let claims = json!({
            "iss": self.server.url, "aud": AUDIENCE, "sub": "project_path:eda/sim:ref_type:branch:ref:main", "project_id": "42",
            "iat": unix_seconds(), "nbf": unix_seconds() - 5, "exp": unix_seconds() + 3_600,
        });
        with(claims, changes)
    }

    pub(super) fn token(&self, changes: &Value) -> String {
        self.key.sign(&json!({}), &self.claims(changes))
    }
}

fn respond(request: &MockRequest, served: &Mutex<Served>) -> Reaction {
    let mut served = served.lock();
    if served.is_down {
        return Reaction::Close;
    }
    if served.rejects.is_some_and(|rejects| rejects(request)) {
        let error = json!({"error": "invalid_client", "error_description": "the secret s3:cr+t has expired"});
        return Reaction::respond(401, error.to_string());
    }

    let path = request.target.as_str();
    let page = if path == "/token" { served.pages.remove(path) } else { served.pages.get(path).cloned() };
    match page {
        Some(page) => Reaction::respond(200, page.to_string()),
        None => Reaction::respond(400, r#"{"error": "invalid_grant"}"#),
    }
}
