//! An OpenID Connect provider whose keys and responses a test controls. `scripts/soak oidc` uses real ones.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::UNIX_EPOCH;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeySize, PublicKeyComponents};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

/// The audience of the tokens for jobs.
pub(super) const AUDIENCE: &str = "https://qm.example";

pub(super) fn base64(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(super) fn now() -> u64 {
    UNIX_EPOCH.elapsed().expect("the clock is set").as_secs()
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
    /// The requests so far, each with its headers and body.
    pub(super) requests: Vec<String>,
    /// If true, connections are closed without a response.
    pub(super) is_down: bool,
}

pub(super) struct Provider {
    pub(super) url: String,
    pub(super) key: Key,
    served: Arc<Mutex<Served>>,
}

impl Provider {
    pub(super) fn start(key: Key) -> Provider {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let metadata = json!({
            "issuer": url, "jwks_uri": format!("{url}/keys"), "authorization_endpoint": format!("{url}/auth"),
            "token_endpoint": format!("{url}/token"), "userinfo_endpoint": format!("{url}/me"),
            "authorization_response_iss_parameter_supported": true,
        });
        let pages =
            [("/.well-known/openid-configuration", metadata), ("/keys", json!({"keys": [key.public()]}))].into();
        let served = Arc::new(Mutex::new(Served { pages, ..Served::default() }));
        let shared = Arc::clone(&served);
        thread::spawn(move || listener.incoming().flatten().for_each(|stream| drop(respond(&stream, &shared))));
        Provider { url, key, served }
    }

    pub(super) fn served(&self) -> MutexGuard<'_, Served> {
        self.served.lock().expect("nobody panics")
    }

    /// Returns the claims of a job in project 42, with some changes.
    pub(super) fn claims(&self, changes: &Value) -> Value {
        let claims = json!({
            "iss": self.url, "aud": AUDIENCE, "sub": "project_path:eda/sim:ref_type:branch:ref:main", "project_id": "42",
            "iat": now(), "nbf": now() - 5, "exp": now() + 3_600,
        });
        with(claims, changes)
    }

    pub(super) fn token(&self, changes: &Value) -> String {
        self.key.sign(&json!({}), &self.claims(changes))
    }
}

fn respond(mut stream: &TcpStream, served: &Mutex<Served>) -> std::io::Result<()> {
    let (mut reader, mut request) = (BufReader::new(stream), String::new());
    while !request.ends_with("\r\n\r\n") && reader.read_line(&mut request)? > 0 {}
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut request)?;
    let mut served = served.lock().expect("nobody panics");
    if served.is_down {
        return Ok(());
    }
    let path = request.split(' ').nth(1).unwrap_or_default();
    let page = if path == "/token" { served.pages.remove("/token") } else { served.pages.get(path).cloned() };
    served.requests.push(request);
    let (status, body) = page.map_or((400, json!({"error": "invalid_grant"})), |page| (200, page));
    let body = body.to_string();
    write!(stream, "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}
