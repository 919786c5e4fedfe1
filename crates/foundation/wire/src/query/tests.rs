//! Tests of the Query protocol's requests.

use proptest::prelude::*;

use super::*;

fn form(text: &str) -> QueryForm {
    QueryForm::parse(text.as_bytes()).unwrap()
}

#[test]
fn the_three_spellings_of_a_list_read_alike() {
    for spelling in [
        "Ids.Id.1=a&Ids.Id.2=b",
        "Ids.member.2=b&Ids.member.1=a",
        "Ids.1=a&Ids.10=b",
    ] {
        let form = form(spelling);
        assert_eq!(
            form.root().texts("Ids", "Id"),
            Some(vec!["a", "b"]),
            "{spelling}"
        );
    }
}

#[test]
fn parameters_can_be_read_by_other_names() {
    let given = form("A=1&B.Item.1=x&C=3");
    let word = |name: &str| (name != "C").then_some(if name == "A" { "Other" } else { "Items" });
    let other = given.root().with_renamed(word, &[("D", "4")]);
    let root = other.root();
    assert_eq!((root.text("Other"), root.text("A")), (Some("1"), None));
    assert_eq!(root.texts("Items", "Item"), Some(vec!["x"]));
    assert_eq!((root.text("C"), root.text("D")), (Some("3"), Some("4")));
}

#[test]
fn lists_of_more_than_nine_keep_their_order() {
    let text: Vec<String> = (1..=12).map(|n| format!("L.member.{n}=v{n}")).collect();
    let form = form(&text.join("&"));
    let values = form.root().texts("L", "X").unwrap();
    assert_eq!(values[1], "v2");
    assert_eq!(values[11], "v12");
}

#[test]
fn structures_hold_fields_and_lists_of_their_own() {
    let form = form(
        "Filters.Filter.1.Name=engine&Filters.Filter.1.Values.Value.1=postgres\
         &Filters.Filter.1.Values.Value.2=mariadb&Tags.Tag.1.Key=team&Tags.Tag.1.Value=",
    );
    let filters = form.root().structures("Filters", "Filter");
    assert_eq!(filters.len(), 1);
    assert_eq!(filters[0].required("Name"), Ok("engine"));
    assert_eq!(
        filters[0].texts("Values", "Value"),
        Some(vec!["postgres", "mariadb"])
    );
    let tags = form.root().structures("Tags", "Tag");
    assert_eq!(tags[0].raw("Value"), Some(""));
    assert_eq!(
        tags[0].required("Value"),
        Err(QueryParseError::Missing("Tags.Tag.1.Value".into()))
    );
}

#[test]
fn an_empty_list_differs_from_no_list() {
    assert_eq!(form("Ids=").root().texts("Ids", "Id"), Some(vec![]),);
    assert_eq!(form("Other=1").root().texts("Ids", "Id"), None);
}

#[test]
fn values_are_decoded_and_typed() {
    let form = form("A=a+b%2Bc%C3%A9&N=-7&T=true&Bad=x");
    let root = form.root();
    assert_eq!(root.text("A"), Some("a b+cé"));
    assert_eq!(root.integer("N"), Ok(Some(-7)));
    assert_eq!(root.boolean("T"), Ok(Some(true)));
    assert_eq!(root.integer("None"), Ok(None));
    assert!(root.integer("Bad").is_err());
    assert!(root.boolean("Bad").is_err());
}

#[test]
fn malformed_and_oversized_forms_are_refused() {
    for text in ["A=%", "A=%4", "A=%zz", "A=%ff", "=x", "A=1&A=2", "%C3=1"] {
        assert!(QueryForm::parse(text.as_bytes()).is_err(), "{text}");
    }
    let long = format!("A={}", "x".repeat(VALUE_BYTES_MAX + 1));
    assert!(matches!(
        QueryForm::parse(long.as_bytes()),
        Err(QueryParseError::TooLarge(_))
    ));
    let many: Vec<String> = (0..=PARAMETERS_MAX).map(|n| format!("P{n}=1")).collect();
    assert!(matches!(
        QueryForm::parse(many.join("&").as_bytes()),
        Err(QueryParseError::TooLarge(_))
    ));
}

#[test]
fn a_target_with_a_query_string_is_read_with_the_body() {
    let form = QueryForm::of_request("/?Action=X", b"Version=1\r\n").unwrap();
    assert_eq!(form.root().text("Action"), Some("X"));
    assert_eq!(form.root().text("Version"), Some("1"));
}

#[test]
fn only_the_named_parameters_and_their_items_are_lowered() {
    let form =
        QueryForm::parse(b"Engine=MySQL&EngineMode=Own&Ids.member.1=A&Tags.1.Engine=B").unwrap();
    let form = form.with_lower_case(&["Engine", "Ids"]);
    let values = Vec::from_iter(form.pairs().map(|(_, value)| value));
    assert_eq!(values, ["mysql", "Own", "a", "B"]);
}

proptest! {
    #[test]
    fn no_bytes_make_the_parser_panic(bytes in proptest::collection::vec(any::<u8>(), 0..512)) {
        if let Ok(form) = QueryForm::parse(&bytes) {
            let root = form.root();
            let _ = (root.texts("A", "B"), root.structures("A", "B").len());
            for name in form.values.keys() {
                let _ = (root.integer(name), root.boolean(name), root.texts(name, "x"));
            }
        }
    }

    #[test]
    fn lists_are_found_under_any_names(text in "[AB.0-9&=%a-c]{0,200}") {
        if let Ok(form) = QueryForm::parse(text.as_bytes()) {
            let _ = (form.root().texts("A", "B"), form.root().structures("B", "A"));
        }
    }

    #[test]
    fn encoded_values_come_back(value in "\\PC{0,64}") {
        let encoded: String = value.bytes().map(|b| format!("%{b:02X}")).collect();
        let form = QueryForm::parse(format!("V={encoded}").as_bytes()).unwrap();
        prop_assert_eq!(form.root().raw("V"), Some(value.as_str()));
    }
}
