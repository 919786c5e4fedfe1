//! Tests of parsing DynamoDB import files: exported, hand-saved and malformed ones.

use std::io::{self, Cursor};

use proptest::prelude::*;

use quorate_dynamo_lang::json::read_item;
use quorate_dynamo_lang::{AttributeValue, Item, ScalarType};

use crate::*;

const CSV: FileFormat = FileFormat::Csv {
    delimiter: b',',
    header: None,
};
const ION: FileFormat = FileFormat::Typed(TypedItemEncoding::Ion);
const JSON: FileFormat = FileFormat::Typed(TypedItemEncoding::Json);

fn read(format: &FileFormat, text: impl Into<Vec<u8>>) -> Vec<(u64, Option<Item>)> {
    let typed = [(String::from("id"), ScalarType::N)];
    let items = read_items(Cursor::new(text.into()), Compression::None, format, &typed).unwrap();
    items.map(|(line, item)| (line, item.ok())).collect()
}

fn item(json: &str) -> Option<Item> {
    Some(read_item(json.as_bytes()).unwrap())
}

#[test]
fn a_spreadsheets_file_is_read() {
    let found = read(
        &CSV,
        "\u{feff}ID,Note,\r\n1,\"two\r\nlines, \"\"quoted\"\"\",\r\nx,no number\r\n2,\r\n3,a,more\r\n,,\r\n",
    );
    let first = item(r#"{"id":{"N":"1"},"Note":{"S":"two\r\nlines, \"quoted\""}}"#);
    assert_eq!(
        found,
        [
            (2, first),
            (4, None),
            (5, item(r#"{"id":{"N":"2"}}"#)),
            (6, None)
        ]
    );
}

/// Parses an import file, and lists its records as `line:id`, or as `line:-` for one that is not an item with a numeric id.
fn keys(format: &FileFormat, text: impl Into<Vec<u8>>) -> String {
    let displayed = read(format, text).into_iter().map(|(line, item)| {
        match item.as_ref().map(|item| &item["id"]) {
            Some(AttributeValue::N(id)) => format!("{line}:{id}"),
            _ => format!("{line}:-"),
        }
    });
    displayed.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_malformed_row_is_an_error_and_costs_no_other() {
    for (rows, found) in [
        ("1,ring\n9\n2,\n3", "2:1 3:- 4:2 5:-"),
        ("1,\"open\n2,b\n3,c\n", "2:- 3:2 4:3"),
        ("1,\"open\n2,\"b\"\n3,c", "2:- 3:2 4:3"),
        ("1,\"open\n2,\"b\nb\"\n3,c", "2:- 3:2 5:3"),
        ("1,\"{\\\"k\\\":1}\"\n2,b\n", "2:- 3:2"),
        (
            "1,\"first\n77\nthe \"last\" line\"\n2,b\n",
            "2:- 3:- 4:- 5:2",
        ),
        ("1,5\" disk\r2,\"b\" \r\r3,\"", "2:1 3:2 5:-"),
    ] {
        assert_eq!(keys(&CSV, format!("id,note\n{rows}")), found, "{rows}");
    }
    assert_eq!(keys(&CSV, "id,\"note\n1,a\n"), "1:-");
}

#[test]
fn an_open_quote_costs_one_row_of_a_file_of_any_size() {
    let rows = format!("7,{}\n", "x".repeat(1_000)).repeat(10_000);
    let found = read(&CSV, format!("id,note\n1,\"open\n{rows}"));
    let items = found.iter().filter(|(_, item)| item.is_some());
    assert_eq!((found.len(), items.count()), (10_001, 10_000));
    let reopening = "a\",b,\"c\n".repeat(50_000);
    assert_eq!(read(&CSV, format!("id,note\n{reopening}")).len(), 50_000);
}

#[test]
fn items_need_no_line_breaks() {
    let note = "{\\\"Item\\\"} ".repeat(100);
    let json = format!(r#"{{"Item":{{"id":{{"N":"1"}},"Item":{{"S":"{note}"}}}}}}"#);
    let ion = format!("$ion_1_0 {{Item:{{id:1.,Item:\"{note}\"}}}}");
    for (format, one) in [(JSON, json), (ION, ion)] {
        let found = read(&format, one.repeat(8_000));
        assert_eq!(found.len(), 8_000);
        assert!(found[0].1.is_some() && found.iter().all(|other| *other == found[0]));
    }
}

#[test]
fn a_bad_item_costs_no_other_of_its_line() {
    let good = r#"{"Item":{"id":{"N":"1"}}}"#;
    for bad in [&good[..20], &good[..23], "{\"Item\":5}", "rubbish"] {
        assert_eq!(keys(&JSON, [good, bad, good].concat()), "1:1 1:- 1:1");
    }
    let good = "{Item:{id:1.}} ";
    for bad in [
        "a:2026T",
        "a:'true'",
        "a:'5'",
        "a:1,a:2",
        "a:x,b:{Item:{id:9}}",
    ] {
        let text = format!("{good}{{Item:{{id:2,{bad}}}}} {good}");
        assert_eq!(keys(&ION, text), "1:1 1:- 1:1", "{bad}");
    }
}

#[test]
fn another_delimiter_is_one_mistake() {
    assert_eq!(read(&CSV, "id;note\n1;a\n2;b\n"), [(1, None)]);
}

#[test]
fn a_line_that_is_no_item_costs_no_other() {
    let one = || item(r#"{"id":{"N":"1"}}"#);
    for (format, good) in [
        (JSON, r#"{"Item":{"id":{"N":"1"}}}"#),
        (ION, "$ion_1_0 {Item:{id:1.}}"),
    ] {
        let cut = &good[..good.len() - 2];
        let indented = good.replace(":{", ":\n {");
        let found = read(&format, format!("{cut}\n{good}\r\n\nrubbish\n{indented}"));
        assert_eq!(
            found,
            [(1, None), (2, one()), (4, None), (5, one())],
            "{format:?}"
        );
    }
}

#[test]
fn ion_by_hand_is_read() {
    let text = r#"/* a */ {Item:{'a b':'''x''' '''y''', // b
        n:[6d2, 1_000, -2.5D-1,], s:"\x41\ud83c\udf59", z:null.string, b:{{ //8= }}, t:'$dynamodb_SS'::["p"]}}"#;
    let json = r#"{"a b":{"S":"xy"},"n":{"L":[{"N":"600"},{"N":"1000"},{"N":"-0.25"}]},"s":{"S":"A🍙"},
        "z":{"NULL":true},"b":{"B":"//8="},"t":{"SS":["p"]}}"#;
    assert_eq!(read(&ION, text), [(1, item(json))]);
}

#[test]
fn nesting_and_length_are_bounded() {
    for opening in ["[", "{a:", "$dynamodb_SS::[", "'$dynamodb_NS'::["] {
        assert_eq!(read(&ION, opening.repeat(100_000)), [(1, None)]);
    }
    for format in [CSV, ION, JSON] {
        let endless: Vec<_> = read_items(io::repeat(b'x'), Compression::None, &format, &[])
            .unwrap()
            .collect();
        assert!(matches!(&endless[..], [(_, Err(why))] if why.contains("8 MB")));
    }
}

fn values() -> impl Strategy<Value = AttributeValue> {
    use prop::collection::{btree_map, btree_set, vec};
    let number = || "-?[1-9][0-9]{0,37}e-?[0-8]?[0-7]".prop_map(|text| text.parse().unwrap());
    let plain = prop_oneof![
        "(?s).{0,9}".prop_map(AttributeValue::S),
        number().prop_map(AttributeValue::N),
        any::<Vec<u8>>().prop_map(AttributeValue::B),
        btree_set(".{0,4}", 1..3).prop_map(AttributeValue::SS),
        btree_set(number(), 1..3).prop_map(AttributeValue::NS),
        btree_set(any::<Vec<u8>>(), 1..3).prop_map(AttributeValue::BS),
        any::<bool>().prop_map(AttributeValue::Bool),
        Just(AttributeValue::Null),
    ];
    plain.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(AttributeValue::L),
            btree_map(".{1,4}", inner, 0..3).prop_map(AttributeValue::M)
        ]
    })
}

proptest! {
    #[test]
    fn what_is_exported_is_imported_and_a_part_of_it_is_not(value in values(), cut: prop::sample::Index) {
        let item = Item::from([(String::from("a"), value)]);
        for encoding in [TypedItemEncoding::Json, TypedItemEncoding::Ion] {
            let mut line = Vec::new();
            let format = FileFormat::Typed(encoding);
            encoding.write_line(&[("Item", item.clone())], &mut line);
            prop_assert_eq!(read(&format, &line[..]), [(1, Some(item.clone()))]);
            prop_assert!(read(&format, &line[..cut.index(line.len() - 1)]).iter().all(|(_, item)| item.is_none()));
        }
    }
}
