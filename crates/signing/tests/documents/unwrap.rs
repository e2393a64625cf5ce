//! Recovery of licenses that were altered by mail, web forms or editors.

use std::assert_matches;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey};
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::{LicenseError, inspect, read_license, sign};
use serde_json::{Value, json};

const NOW: Moment = Moment(1_790_000_000_000);

const CLAIMS: [(Format, &str); 6] = [
    (Format::Native, "label = \"Example Corp & S\u{f6}hne\"\nquota = \"10TB\"\nsourcetypes = [\"a b\", \"c\"]"),
    (Format::Splunk, "label = \"Example Corp & S\u{f6}hne\"\nquota = \"10GB\"\nsourcetypes = [\"a b\", \"c\"]"),
    (
        Format::Elastic,
        "type = \"gold\"\nexpiry_date = \"2030-12-31\"\nmax_nodes = 5\nissued_to = \"Example Corp\"\nissuer = \"us\"",
    ),
    (Format::Redis, "owner = \"Example Corp\"\nshards_limit = 64\nexpiration_date = \"2030-12-31T00:00:00Z\""),
    (Format::Immuta, "seats = 20\nnotice = \"Welcome\""),
    (Format::Nuix, "shortname = \"enterprise-workstation\"\ncount = 10\nworkers = 8"),
];

struct Issuer {
    keys: [SigningKey; 2],
    trusted: Map<Name, TrustedKey>,
}

impl Issuer {
    fn new() -> Issuer {
        let keys = [Algorithm::Ed25519, Algorithm::Rsa2048].map(|kind| SigningKey::generate(kind).expect("randomness"));
        let entry = |key: &SigningKey| key.public().expect("its public half").trusted("issuer".into());
        let trusted = keys.iter().map(entry).map(|key| (key.id.clone(), key)).collect();
        Issuer { keys, trusted }
    }

    fn sign(&self, format: Format, claims: &str) -> String {
        let key = &self.keys[usize::from(format == Format::Elastic)];
        sign(format, key, ClaimsFile::parse(claims).expect("are claims"), NOW).expect("can be signed")
    }
}

/// Breaks lines at blanks before they get longer than `width`; a longer word stays whole.
fn wrapped(text: &str, width: usize) -> String {
    let mut out = String::new();
    for line in text.lines() {
        let mut used = 0;
        for word in line.split(' ') {
            if used > 0 {
                out.push(if used + word.len() > width { '\n' } else { ' ' });
                used = if used + word.len() > width { 0 } else { used + 1 };
            }
            out.push_str(word);
            used += word.len();
        }
        out.push('\n');
    }
    out
}

/// Breaks lines after each `width` characters, with `mark` at each break.
fn cut(text: &str, width: usize, mark: &str) -> String {
    let lines = text.lines().map(|line| {
        let letters: Vec<char> = line.chars().collect();
        let parts: Vec<String> = letters.chunks(width).map(|part| part.iter().collect()).collect();
        parts.join(&format!("{mark}\n")) + "\n"
    });
    lines.collect()
}

#[test]
fn a_license_of_any_format_survives_mail_forms_and_editors() {
    let issuer = Issuer::new();
    for (format, claims) in CLAIMS {
        let text = issuer.sign(format, claims);
        let signed = read_license(&text, &issuer.trusted).expect("the license as it was signed");
        let prefixed = |prefix: &str| text.lines().map(|line| format!("{prefix}{line}\n")).collect::<String>();
        let mut changed = vec![
            ("text around it", format!("Hello,\n\nhere is your license:\n\n{text}\n-- \nKind regards\n")),
            ("blank lines", format!("\n\n{text}\n\n")),
            ("indentation", prefixed("    ")),
            ("a tab", prefixed("\t")),
            ("a quotation", prefixed("> ")),
            ("a quotation of a quotation", prefixed(">> ")),
            ("trailing blanks", text.replace('\n', "  \n")),
            ("no-break spaces", prefixed("\u{a0}")),
            ("CR LF", text.replace('\n', "\r\n")),
            ("blank lines between", text.replace('\n', "\n\n")),
            ("joined lines", text.replace('\n', " ")),
            ("joined lines without blanks", text.replace('\n', "")),
            ("a JSON string", Value::from(text.as_str()).to_string()),
            ("a JSON object", json!({ "license": text }).to_string()),
            ("literal line ends", text.replace('\n', "\\n")),
            ("base64", STANDARD.encode(&text)),
            ("base64 in lines", cut(&STANDARD.encode(&text), 76, "")),
            ("wrapped lines", wrapped(&text, 72)),
            ("a quotation of wrapped lines", format!("> {}", wrapped(&text, 60).replace('\n', "\n> "))),
            ("cut lines", cut(&text, 72, "")),
            ("a reply below its quotation", format!("{text}\nOn Monday you wrote:\n{}", prefixed("> "))),
            (
                "a saved mail",
                format!(
                    "From: a\nContent-Transfer-Encoding: base64\n\n{}\n--b\n\n{}",
                    cut(&STANDARD.encode("Hello"), 76, ""),
                    cut(&STANDARD.encode(&text), 76, "")
                ),
            ),
            ("a quotation of cut lines", format!("> {}", cut(&text, 60, "").replace('\n', "\n> "))),
        ];
        let encoded = cut(&text, 24, "@").replace('=', "=3D").replace('@', "=").replace('\u{f6}', "=C3=B6");
        changed.push(("quoted-printable", encoded));
        if format == Format::Elastic {
            let value: Value = serde_json::from_str(&text).expect("is JSON");
            let pretty = format!("{value:#}\n").replace('\n', "\n> ");
            changed.push(("a quotation of pretty JSON", format!("Hi,\n> {pretty}\n-- \n{{Ann}}")));
        }
        for (what, changed) in changed {
            let license = read_license(&changed, &issuer.trusted);
            let license = license.unwrap_or_else(|problem| panic!("{format:?}, {what}: {problem}\n{changed}"));
            assert_eq!(license.id, signed.id, "{format:?}, {what}");
            assert!(inspect(&changed, &issuer.trusted).is_ok_and(|verdict| verdict.is_valid()), "{format:?}, {what}");
            let kept = read_license(&license.text, &issuer.trusted).expect("its stored text is a document");
            assert_eq!(kept.id, signed.id, "{format:?}, {what}");
        }
    }
}

#[test]
fn a_splunk_license_survives_another_layout_and_a_form() {
    let issuer = Issuer::new();
    // One signature in 64 starts with a plus sign, which a form turns into a leading space.
    let mut texts =
        (0..10_000).map(|n| issuer.sign(Format::Splunk, &CLAIMS[1].1.replace("Corp", &format!("Corp {n}"))));
    let text = texts.find(|text| text.contains("\">+")).expect("a signature that starts with a plus sign");
    let signed = read_license(&text, &issuer.trusted).expect("the license as it was signed");
    let (head, rest) = text.split_once("<signature").expect("a signature");
    for changed in [
        text.replace("    <", "<"),
        text.replace("><", ">\n      <"),
        text.replace("<type>enterprise</type>", "<type>\n  enterprise\n</type>"),
        format!("{head}<signature{}", rest.replace('+', " ")),
    ] {
        assert_eq!(read_license(&changed, &issuer.trusted).as_ref(), Ok(&signed), "{changed}");
    }
    let more = text.replace("<quota>1", "<quota>2");
    assert_matches!(read_license(&more, &issuer.trusted), Err(LicenseError::BadSignature { .. }));
}

#[test]
fn unrecoverable_documents_get_a_specific_error() {
    let issuer = Issuer::new();
    let text = issuer.sign(Format::Native, CLAIMS[0].1);
    let public = issuer.keys[0].public().expect("its public half").to_pem();
    let cut: String = text.lines().take(5).map(|line| format!("{line}\n")).collect();
    for (text, why) in [
        (format!("{text}{}", issuer.sign(Format::Native, "label = \"b\"\nquota = 5")), "found 2 licenses"),
        (issuer.sign(Format::Splunk, CLAIMS[1].1) + &issuer.sign(Format::Splunk, CLAIMS[1].1), "found 2 licenses"),
        (issuer.sign(Format::Immuta, CLAIMS[4].1) + &issuer.sign(Format::Immuta, CLAIMS[4].1), "found 2 licenses"),
        (issuer.sign(Format::Elastic, CLAIMS[2].1) + &issuer.sign(Format::Elastic, CLAIMS[2].1), "found 2 licenses"),
        (cut, "truncated"),
        (public, "a public key"),
        (issuer.keys[0].to_pem().expect("pem"), "a private key"),
        ("<!DOCTYPE html><html></html>".to_owned(), "a web page"),
    ] {
        let problem = read_license(&text, &issuer.trusted).expect_err(why).to_string();
        assert!(problem.contains(why), "{problem}");
        assert!(inspect(&text, &issuer.trusted).is_err_and(|problem| problem.to_string().contains(why)), "{why}");
    }
    // Even in a quoted email, the error must be about the unknown key and not about the format.
    let quoted = text.replace('\n', "\n> ");
    assert_matches!(read_license(&quoted, &Map::new()), Err(LicenseError::UnknownKey { .. }));
}
