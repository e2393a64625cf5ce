//! Tests with synthetic license files in the vendors' formats, and with the requests of real Splunk tools.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::vendor::VendorLicense;
use quartermaster_signing::{inspect, sign};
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

/// Returns a license whose signature has the vendor's layout, with this version and key fingerprint.
fn elastic_with(version: u32, fingerprint: &[u8], kind: &str) -> String {
    let mut signature = version.to_be_bytes().to_vec();
    for part in [&[7; 13][..], fingerprint, &[7; 256]] {
        signature.extend(u32::try_from(part.len()).expect("a short part").to_be_bytes());
        signature.extend(part);
    }
    let limit = if kind == "enterprise" { "max_resource_units" } else { "max_nodes" };
    let license = json!({"uid": "u", "type": kind, "issue_date_in_millis": 1_790_000_000_000_u64, limit: 5,
        "expiry_date_in_millis": 1_821_536_000_000_u64, "issued_to": "Example", "issuer": "Sales desk",
        "signature": STANDARD.encode(signature)});
    json!({ "license": license }).to_string()
}

fn elastic() -> String {
    elastic_with(3, &[b'x'; 408], "gold")
}

#[tokio::test]
async fn an_elastic_license_is_recognized_by_its_signature_whoever_issued_it() {
    let estate = Estate::new();
    let vendor_key = STANDARD.decode("Cjn/HqGuwaHUaqqsmbLiqCYQLuArRTjNDqrlkQyGbiM=").unwrap();
    for (file, is_vendors) in [
        (elastic_with(5, &vendor_key, "enterprise"), true),
        (elastic_with(4, &[b'x'; 408], "enterprise"), true),
        (elastic_with(5, &[1; 32], "gold").replace("Sales desk", "API"), false),
    ] {
        let (_, text) = estate.cluster.ask_as("admin", "POST", "/api/v1/licenses", &file).await;
        assert_eq!(text.contains("license_of_vendor"), is_vendors, "{text}");
    }
}

#[test]
fn a_trial_is_never_re_signed_as_perpetual() {
    let now = Moment(1_800_000_000_000);
    let expiry = |terms: &str| {
        let file = splunk().replace("<expiration_time>1821536000</expiration_time>", terms);
        let (claims, _) = VendorLicense::recognize(&file).unwrap().claims(now).ok()?;
        claims.0["expiration_time"].as_u64()
    };
    let relative = "<relative_expiration_interval>5184000</relative_expiration_interval>";
    let absolute = |time: u64| format!("{relative}<absolute_expiration_time>{time}</absolute_expiration_time>");
    assert_eq!(expiry(&absolute(1_900_000_000)), Some(1_805_184_000));
    assert_eq!(expiry(&absolute(1_801_000_000)), Some(1_801_000_000));
    assert_eq!(expiry(&format!("<expiration_time>2147483647</expiration_time>{relative}")), Some(1_805_184_000));
    assert_eq!(expiry(""), Some(2_147_483_647));
    for unknown in
        ["<type>download-trial</type>", "<expires_after>9</expires_after>", &relative.replace("5184000", "60d")]
    {
        let file = splunk()
            .replace("<type>enterprise</type>", "")
            .replace("<expiration_time>1821536000</expiration_time>", unknown);
        assert!(VendorLicense::recognize(&file).unwrap().claims(now).is_err(), "{unknown}");
    }
}

#[test]
fn add_ons_are_shown_with_their_attributes() {
    let add_ons = r#"<add_ons><add_on name="archive"><parameter key="nodes" value="9"/></add_on></add_ons><guid>"#;
    let license = VendorLicense::recognize(&splunk().replace("<guid>", add_ons)).unwrap();
    assert_eq!(license.fields["add_ons"], json!(["archive nodes 9"]));
}

#[tokio::test]
async fn a_vendors_file_is_refused_with_the_next_step() {
    let (estate, redis) =
        (Estate::new(), "----- LICENSE START -----\nqJ9xmadeUp+/text\n----- LICENSE END -----\n".to_owned());
    let trial = redis.replace("LICENSE START", "DEFAULT LICENSE START");
    for (file, product) in
        [(splunk(), "Splunk"), (elastic(), "Elasticsearch"), (redis, "Redis Enterprise"), (trial, "Redis Enterprise")]
    {
        let (status, text) = estate.cluster.ask_as("admin", "POST", "/api/v1/licenses", &file).await;
        assert!(
            status == 400
                && ["license_of_vendor", product, "issue --from", "as a source"].iter().all(|part| text.contains(part)),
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
        let (claims, left_out) = VendorLicense::recognize(&file).unwrap().claims(Moment(0)).unwrap();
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
