//! Splunk logins and credentials: `Authorization: Splunk KEY`, Basic, Bearer, or the session cookie.

use hyper::header::{AUTHORIZATION, COOKIE};
use hyper::{HeaderMap, StatusCode};
use quartermaster_core::domain::account::user::TokenKind;

use super::errors::login_failed;
use super::params::{Args, Mode};
use super::render::{self, json, xml};
use crate::auth::{AuthError, Credentials};
use crate::error::ApiError;
use crate::login::TokenRequest;
use crate::response::Response;
use crate::{Call, Context, login};

/// The cookie's name, the same on every node: if nodes share one address, the cookie of one must be valid on the next.
/// The vendor names it after the port of its default listener.
const COOKIE_NAME: &str = "splunkd_8089";
/// The prefix of every session cookie's name.
const COOKIE_PREFIX: &str = "splunkd_";

/// Returns the credential that a request carries: the header if there is one, else the cookie.
pub(super) fn credentials(headers: &HeaderMap) -> Result<Credentials, AuthError> {
    if !headers.contains_key(AUTHORIZATION) {
        return cookie(headers).map(Credentials::Token).ok_or(AuthError::Anonymous);
    }
    match scheme(headers) {
        Some((scheme, key)) if scheme.eq_ignore_ascii_case("splunk") && !key.is_empty() => {
            Ok(Credentials::Token(key.to_owned()))
        }
        _ => Credentials::from_headers(headers),
    }
}

/// Returns the scheme and the key in the `Authorization` header, if there is exactly one header.
fn scheme(headers: &HeaderMap) -> Option<(&str, &str)> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let value = values.next()?.to_str().ok()?;
    let (scheme, key) = value.trim().split_once(' ')?;
    values.next().is_none().then_some((scheme, key.trim()))
}

fn cookie(headers: &HeaderMap) -> Option<String> {
    let lines = headers.get_all(COOKIE).iter().filter_map(|line| line.to_str().ok());
    let pairs = lines.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
    let keys = pairs.filter(|(name, _)| name.starts_with(COOKIE_PREFIX)).map(|(_, key)| key.trim_matches('"'));
    keys.filter(|key| !key.is_empty()).map(str::to_owned).next()
}

/// Returns true if a request has a session key or token, valid or not. The two kinds of 401 depend on it.
pub(super) fn is_token(headers: &HeaderMap) -> bool {
    matches!(credentials(headers), Ok(Credentials::Token(_)))
}

/// Exchanges a name and a password for a session key. With `cookie=1`, it is also set as a cookie.
pub(super) async fn login(call: &Call, args: &Args, mode: Mode) -> Result<Response, ApiError> {
    let user = args.one("username")?;
    let password = args.one("password")?;
    let wants_cookie = args.flag("cookie")?.unwrap_or(false);
    let (Some(user), Some(password)) = (user.filter(|user| !user.is_empty()), password) else {
        return Ok(login_failed(mode, StatusCode::BAD_REQUEST));
    };

    let (caller, ttl_ms) = login::check_password(&call.cx, &call.head, user.to_owned(), password.to_owned()).await?;
    let request = TokenRequest {
        user: caller.actor.user.clone(),
        kind: TokenKind::Session,
        label: "splunk session".into(),
        ttl_ms,
    };
    let (key, _) = login::make_token(&call.cx, &call.head, caller.actor, &request).await?;

    let text = match mode {
        Mode::Xml => xml::session(&key),
        Mode::Json => json::session(&key),
    };
    let reply = render::response(mode, StatusCode::OK, text);
    Ok(if wants_cookie { reply.with("set-cookie", &set_cookie(&call.cx, &key)) } else { reply })
}

fn set_cookie(cx: &Context, key: &str) -> String {
    let secure = if cx.own_url().starts_with("https:") { "; Secure" } else { "" };
    format!("{COOKIE_NAME}={key}; Path=/; HttpOnly; SameSite=Strict{secure}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(headers: &[(&'static str, &str)]) -> Option<String> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().expect("is a value"));
        }
        match credentials(&map) {
            Ok(Credentials::Token(token)) => Some(token),
            Ok(Credentials::Password { user, password }) => Some(format!("{user}:{password}")),
            Ok(Credentials::Verified(_)) | Err(_) => None,
        }
    }

    #[test]
    fn every_kind_of_credential_is_parsed() {
        assert_eq!(token(&[("authorization", "Splunk abc")]).as_deref(), Some("abc"));
        assert_eq!(token(&[("authorization", "splunk  abc")]).as_deref(), Some("abc"));
        assert_eq!(token(&[("authorization", "Bearer abc")]).as_deref(), Some("abc"));
        assert_eq!(token(&[("authorization", "Basic YTpi")]).as_deref(), Some("a:b"));
        assert_eq!(token(&[("cookie", "x=1; splunkd_8089=abc; y=2")]).as_deref(), Some("abc"));
        assert_eq!(token(&[("cookie", "splunkd_443=\"abc\"")]).as_deref(), Some("abc"));
        assert_eq!(token(&[("authorization", "Splunk abc"), ("cookie", "splunkd_1=d")]).as_deref(), Some("abc"));
        for headers in
            [&[][..], &[("authorization", "Splunk")], &[("authorization", "Digest x")], &[("cookie", "splunkd_1=")]]
        {
            assert_eq!(token(headers), None, "{headers:?}");
        }
        assert_eq!(token(&[("authorization", "Splunk a"), ("authorization", "Splunk b")]), None);
    }
}
