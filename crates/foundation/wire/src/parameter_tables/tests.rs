//! Tests of a request parameter table for a made-up resource.

use super::*;
use crate::error::ParameterError;
use crate::holder;
use crate::query::QueryForm;
use crate::xml::XmlElement;

#[derive(Debug, Default, Clone, PartialEq)]
struct SampleResourceFixture {
    is_locked: bool,
    shelves: u8,
    others: UnmappedParameters,
}

#[derive(Default)]
struct FakeResourcePendingValues {
    shelves: Option<u8>,
}

holder!(SampleResourceFixture as it { "Locked" => it.is_locked, "Shelves" => it.shelves, _ => it.others, });
holder!(FakeResourcePendingValues as it { "Shelves" => it.shelves, });

const ROWS: &[RequestParameterSpec] = &[
    flag("Locked", "CM").or("true"),
    number("Shelves", "CMS", 1, 9).or("2").inherited().pending(),
    words("Colour", "CM", &["red", "blue"]).or("red").recorded(),
    refused(&["Cellar", "Attic"], "CM", "dig it yourself"),
    only("Roof", "C", &["flat"], "there is one kind").in_response(),
];
const ACTIONS: &[(char, &str)] = &[('C', "Create"), ('M', "Modify"), ('S', "Restore")];
static SHEDS: RequestParameterTable = RequestParameterTable::new("sheds", ACTIONS, &[ROWS]);

fn with<T>(action: &str, form: &str, run: impl FnOnce(&QueryActionParams<'_>) -> T) -> T {
    let form = QueryForm::parse(form.as_bytes()).unwrap();
    run(&QueryActionParams {
        action,
        params: form.root(),
    })
}

fn created(form: &str) -> Result<SampleResourceFixture, ParameterError> {
    let mut shed = SampleResourceFixture::default();
    with("Create", form, |request| {
        SHEDS
            .check(request)
            .and_then(|()| SHEDS.create(request, &mut shed))
    })?;
    Ok(shed)
}

#[test]
fn a_new_resource_has_what_was_asked_and_defaults_for_the_rest() {
    let shed = created("Shelves=5").unwrap();
    let displayed: Vec<XmlElement> = SHEDS.fields(&shed).collect();
    let expected = [
        ("Locked", "true"),
        ("Shelves", "5"),
        ("Colour", "red"),
        ("Roof", "flat"),
    ];
    assert_eq!(
        displayed,
        expected.map(|(name, value)| XmlElement::text(name, value))
    );
    assert!(shed.others.is_empty());
}

#[test]
fn a_restore_inherits_only_what_the_rows_say() {
    let mut shed = created("Shelves=5&Locked=false&Colour=blue").unwrap();
    assert_eq!(SHEDS.without_effect(&shed), ["Colour"].into());
    // The `Restore` action does not take the parameter `Locked`. So the restored resource keeps its source's value, and ignores the
    // request's.
    with("Restore", "Locked=false", |request| {
        SHEDS.derive(request, &mut shed)
    })
    .unwrap();
    assert_eq!((shed.shelves, shed.is_locked), (5, true));
    assert!(SHEDS.without_effect(&shed).is_empty());
}

#[test]
fn a_pending_change_waits_and_can_be_taken_back() {
    let mut shed = created("").unwrap();
    let mut planned = FakeResourcePendingValues::default();
    for (form, waits) in [
        ("Shelves=3&Locked=0", Some(3)),
        ("", Some(3)),
        ("Shelves=2", None),
    ] {
        with("Modify", form, |request| {
            SHEDS.modify(request, &mut shed, &mut planned)
        })
        .unwrap();
        assert_eq!(
            (shed.shelves, shed.is_locked, planned.shelves),
            (2, false, waits)
        );
        assert_eq!(
            SHEDS.pending_fields(&planned).count(),
            usize::from(waits.is_some())
        );
    }
}

#[test]
fn refusals_say_what_to_do_and_spare_values_that_ask_for_nothing() {
    assert!(created("Cellar=false&Attic.member.1=0&Roof=flat&Cellars=1").is_ok());
    for (form, sentence) in [
        (
            "Attic.member.1.Size=3",
            "Attic isn't supported for sheds here: dig it yourself.",
        ),
        (
            "Roof=gabled",
            "Invalid value 'gabled' for Roof: there is one kind. Offered here: flat",
        ),
        (
            "Shelves=256",
            "Invalid value 256 for Shelves. Must be between 1 and 9.",
        ),
        (
            "Colour=green",
            "Invalid value green for Colour. Must be one of: red, blue",
        ),
    ] {
        assert_eq!(created(form).unwrap_err().to_string(), sentence);
    }
}

#[test]
fn the_first_row_for_a_member_and_an_action_holds() {
    static TENTS: RequestParameterTable = RequestParameterTable::new(
        "tents",
        ACTIONS,
        &[&[refused(&["Locked"], "M", "zip it")], ROWS],
    );
    let locked = TENTS.listing().filter(|listed| listed.member == "Locked");
    let fates: Vec<_> = locked.map(|listed| (listed.action, listed.fate)).collect();
    assert_eq!(
        fates,
        [
            ("Create", ParameterSupport::ActedOn),
            ("Modify", ParameterSupport::Refused)
        ]
    );
}
