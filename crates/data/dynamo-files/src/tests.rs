//! Files as exports write them, as people save them, and rubbish.

use std::io::{self, Cursor};

use proptest::prelude::*;

use quorate_dynamo_lang::json::read_item;
use quorate_dynamo_lang::{AttributeValue, Item, ScalarType};

use crate::*;

const CSV: Format = Format::Csv {
    delimiter: b',',
    header: None,
};
const ION: Format = Format::Typed(Encoding::Ion);
const JSON: Format = Format::Typed(Encoding::Json);

fn read(format: &Format, text: impl Into<Vec<u8>>) -> Vec<(u64, Option<Item>)> {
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
            (3, None),
            (4, item(r#"{"id":{"N":"2"}}"#)),
            (5, None)
        ]
    );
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
        let (cut, indented) = (&good[..good.len() - 2], good.replace(":{", ":\n {"));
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
        for encoding in [Encoding::Json, Encoding::Ion] {
            let (mut line, format) = (Vec::new(), Format::Typed(encoding));
            encoding.write_line(&[("Item", item.clone())], &mut line);
            prop_assert_eq!(read(&format, &line[..]), [(1, Some(item.clone()))]);
            prop_assert!(read(&format, &line[..cut.index(line.len() - 1)]).iter().all(|(_, item)| item.is_none()));
        }
    }
}
