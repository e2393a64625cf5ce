//! Tests with synthetic license files in the vendors' formats, and with the requests of real Splunk tools.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster::domain::license::Format;
use quartermaster::domain::time::Moment;
use quartermaster::signing::keys::SigningKey;
use quartermaster::signing::vendor::VendorLicense;
use quartermaster::signing::{inspect, sign};
use serde_json::json;

use super::estate::Estate;

fn splunk() -> String {
    format!(
        "<?xml version=\"1.0\"?>\r\n<license><signature>{}</signature><payload><type>enterprise</type>\
         <group_id>Enterprise</group_id><quota>10737418240</quota><max_stack_quota>5</max_stack_quota>\
         <creation_time>1790000000</creation_time><expiration_time>1821536000</expiration_time><label>Example</label>\
         <features><feature>Auth</feature></features><sourcetypes/><guid>G</guid></payload></license>",
        STANDARD.encode([7; 256])
    )
}

fn elastic() -> String {
    let signature = STANDARD.encode([0, 0, 0, 3, 0, 0, 0, 1, 7, 0, 0, 0, 1, 7, 0, 0, 0, 1, 7]);
    let license = json!({"uid": "u", "type": "gold", "issue_date_in_millis": 1_790_000_000_000_u64, "max_nodes": 5,
        "expiry_date_in_millis": 1_821_536_000_000_u64, "issued_to": "Example", "issuer": "API", "signature": signature});
    json!({ "license": license }).to_string()
}

#[tokio::test]
async fn a_vendors_file_is_refused_with_the_next_step() {
    let (estate, redis) =
        (Estate::new(), "----- LICENSE START -----\nqJ9xmadeUp+/text\n----- LICENSE END -----\n".to_owned());
    for (file, product) in [(splunk(), "Splunk"), (elastic(), "Elasticsearch"), (redis, "Redis Enterprise")] {
        let (status, text) = estate.cluster.ask_as("admin", "POST", "/api/v1/licenses", &file).await;
        assert!(
            status == 400 && ["license_of_vendor", product, "as a source"].iter().all(|part| text.contains(part)),
            "{text}"
        );
    }
}

#[test]
fn a_vendors_terms_can_be_re_signed_as_a_native_license() {
    let keys = [include_str!("transcripts/issuer.pem"), include_str!("transcripts/issuer-rsa.pem")];
    for (file, format, key, others) in
        [(splunk(), Format::Splunk, keys[0], "max_stack_quota"), (elastic(), Format::Elastic, keys[1], "")]
    {
        let (claims, left_out) = VendorLicense::recognize(&file).unwrap().claims();
        let own = sign(format, &SigningKey::from_pem(key).unwrap(), claims, Moment(0)).unwrap();
        assert_eq!((left_out.join(" "), VendorLicense::recognize(&own)), (others.to_owned(), None));
        assert_eq!(inspect(&own, &Default::default()).unwrap().license.unwrap().expires.seconds(), 1_821_536_000);
    }
}

#[tokio::test]
async fn splunk_reads_the_form_of_a_get_and_any_spelling_of_a_guid() {
    let (estate, guid) = (Estate::new(), "6A4D2A0C-1111-4222-8333-444455556666");
    estate.report(guid, 1).await;
    for (path, body, status, begins) in [
        ("licenses", "output_mode=json", 200, "{"),
        ("licenses?output_mode=xml", "output_mode=json", 200, "<"),
        ("licenses", "{\"no\": \"form\"}", 200, "<"),
        ("pools/none", "output_mode=json", 404, "{"),
        ("slaves/6a4d2a0c111142228333444455556666", "", 200, "<"),
        ("peers/%7B6a4d2a0c-1111-4222-8333-444455556666%7D", "", 200, "<"),
    ] {
        let (found, text) = estate.cluster.ask_as("admin", "GET", &format!("/services/licenser/{path}"), body).await;
        assert!(found == status && text.starts_with(begins), "{path} {body}: {found} {text}");
    }
}
