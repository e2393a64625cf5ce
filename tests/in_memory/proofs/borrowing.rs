//! What the APIs say about a borrowed seat of a site-bound license.

use hyper::HeaderMap;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_13};
use quartermaster_types::api::WARNING_HEADER;
use serde_json::{Value, json};

use super::customer::{Customer, DAY, time};

/// A cluster whose only seat is held, and that seat's token.
struct Holder {
    customer: Customer,
    token: String,
}

impl Holder {
    fn new(rules: Rules) -> Holder {
        let customer = Customer::new(rules);
        customer.install(&customer.signed(1, 0, &json!({}))).expect("installed");
        customer.allow_borrows(DAY);

        let id = customer.take(None, false).expect("a seat");
        let (token, hash) = quartermaster_api::auth::token::fresh().expect("a token");
        assert!(customer.seat(SeatCommand::Claim { id, hash }));
        Holder { customer, token }
    }

    /// Returns the status of the response, and its warning up to the first comma.
    async fn ask(&self, method: &str, target: &str, body: &str) -> (u16, String) {
        let mut headers = HeaderMap::new();
        if target.starts_with("/svc") {
            headers.insert("nuix-auth-token", self.token.parse().expect("a header"));
        } else {
            headers.insert("authorization", format!("Bearer {}", self.token).parse().expect("a header"));
        }

        let (response, _) = self.customer.cluster.ask(method, target, headers, body).await;
        let warning = response.headers.iter().find(|(name, _)| name == WARNING_HEADER);
        let warning = warning.map_or("", |(_, value)| value.to_str().expect("text"));
        (response.status.as_u16(), warning.split(',').next().unwrap_or_default().to_owned())
    }

    async fn borrow(&self, days: u64) -> (u16, String) {
        self.ask("POST", "/api/v1/sessions/1/borrow", &json!({"for_ms": days * DAY}).to_string()).await
    }

    fn in_a_week(&self) -> String {
        time(self.customer.state().now.0 + 7 * DAY).as_str().expect("a time").to_owned()
    }
}

#[tokio::test]
async fn a_borrow_a_return_and_a_logout_warn_with_the_date() {
    let holder = Holder::new(NEWEST_RULES);
    let warning = format!("the seat stays borrowed until {}", holder.in_a_week());
    assert_eq!(holder.borrow(7).await, (200, warning.clone()));
    assert_eq!(holder.borrow(1).await, (200, warning.clone()));
    assert_eq!(holder.ask("DELETE", "/api/v1/sessions/1", "").await, (204, warning.clone()));

    let logout = "/svc/authenticatedUsers/admin?forceSynchronous=true";
    assert_eq!(holder.ask("DELETE", logout, "").await, (200, warning));
    assert_eq!(holder.borrow(30).await.0, 401, "the token is logged out");
    assert_eq!(holder.customer.take(None, false), None);
}

#[tokio::test]
async fn a_refused_release_has_the_date_and_a_hint() {
    let holder = Holder::new(NEWEST_RULES);
    holder.borrow(7).await;

    let cluster = &holder.customer.cluster;
    let (status, body) =
        cluster.ask_as("admin", "POST", "/api/v1/sessions/1/release", r#"{"even_borrowed":true}"#).await;
    let error = &body.parse::<Value>().expect("JSON")["error"];
    assert_eq!((status, &error["code"]), (409, &json!("seat_is_borrowed")));
    assert_eq!(error["numbers"], json!({"seat": 1, "user": "admin", "until": holder.in_a_week(), "site_bound": true}));
    assert!(error["hint"].to_string().contains("disable the account"), "{error}");
}

#[tokio::test]
async fn under_rules_13_a_return_frees_the_seat_and_warns_only_of_its_proof() {
    let holder = Holder::new(RULES_13);
    assert_eq!(holder.borrow(7).await, (200, String::new()));

    let warning = format!("the proof of this borrowed seat stays valid until {}", holder.in_a_week());
    assert_eq!(holder.ask("DELETE", "/api/v1/sessions/1", "").await, (204, warning));
    assert_eq!(holder.customer.take(None, false), Some(2));
}
