//! The manual that the binary embeds.

use std::path::Path;

use crate::harness::Cluster;

#[test]
fn every_page_of_the_manual_is_served_without_a_login() {
    let cluster = Cluster::start(1);
    let get = |page: &str| {
        let response = cluster.nodes[0].request("GET", &format!("/ui/manual/{page}"), "none", b"").unwrap();
        assert_eq!(response.status, 200, "{page}");
        response.text()
    };
    let index = get("");
    assert!(index.contains(r#"href="/ui/manual/tutorial.md""#) && !index.contains("CHANGELOG.md"), "{index}");
    assert!(get("console.png").contains("PNG"));
    assert!(get("monitoring.md").contains(r#"<h2 id="alerts-licenses-and-usage">"#));
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    for folder in ["", "dialects/"] {
        for file in std::fs::read_dir(docs.join(folder)).unwrap() {
            let page = format!("{folder}{}", file.unwrap().file_name().display());
            if page.contains(".md") && page != "operating.md" {
                assert!(get(&page).contains("<h1 id="), "{page}");
            }
        }
    }
}
