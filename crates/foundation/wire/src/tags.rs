//! Tags as the Query services have them: how requests bring them, what they may hold, how answers show them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::error::ParameterError;
use crate::query::QueryParams;
use crate::xml::XmlElement;

const KEY_CHARS_MAX: usize = 128;
const VALUE_CHARS_MAX: usize = 256;
pub(crate) const TAGS_MAX: usize = 50;

tokio::task_local! {
    static SETS_SYSTEM_TAGS: ();
}

/// Runs the handler of a call in which another service sets its own tags. No client's call can get here.
pub async fn setting_system_tags<T>(handler: impl Future<Output = T>) -> T {
    SETS_SYSTEM_TAGS.scope((), handler).await
}

/// Whether a tag belongs to a service. Such tags count towards no limit, and are not copied.
#[must_use]
pub fn is_system_tag(key: &str) -> bool {
    key.get(..4)
        .is_some_and(|start| start.eq_ignore_ascii_case("aws:"))
}

/// Whether the present call must not set or remove the tag.
#[must_use]
pub fn is_reserved(key: &str) -> bool {
    is_system_tag(key) && SETS_SYSTEM_TAGS.try_get().is_err()
}

/// The tags that a snapshot takes from its resource.
#[must_use]
pub fn users_tags(tags: &[Tag]) -> Vec<Tag> {
    tags.iter()
        .filter(|tag| !is_system_tag(&tag.key))
        .cloned()
        .collect()
}

/// Reads the `TagKeys` that a request removes.
///
/// # Errors
/// One is a system tag's.
pub fn read_tag_keys<'p>(params: &QueryParams<'p>) -> Result<Vec<&'p str>, ParameterError> {
    let keys = params.list("TagKeys", "member");
    keys.iter()
        .filter(|key| is_reserved(key))
        .try_for_each(|key| check_tag(key, ""))?;
    Ok(keys)
}

/// One tag of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tag {
    /// The tag's key: 1 to 128 characters, unique on the resource.
    pub key: String,
    /// The tag's value: 0 to 256 characters.
    pub value: String,
}

/// Reads and checks the `Tags` of a request.
///
/// # Errors
/// As [`ParameterError`].
pub fn read_tags(params: &QueryParams<'_>) -> Result<Vec<Tag>, ParameterError> {
    let mut tags = Vec::new();
    let mut keys = BTreeSet::new();
    for given in params.structures("Tags", "Tag") {
        let key = given.required("Key")?.to_owned();
        let value = given.raw("Value").unwrap_or_default().to_owned();
        check_tag(&key, &value)?;
        if !keys.insert(key.clone()) {
            return Err(ParameterError::Invalid(format!(
                "The tag key {key} is given more than once."
            )));
        }
        tags.push(Tag { key, value });
    }
    check_tag_count(&tags)?;
    Ok(tags)
}

/// Puts tags to those of a resource; a key that is there already gets the new value.
pub fn put_tags(tags: &mut Vec<Tag>, added: &[Tag]) {
    for tag in added {
        match tags.iter_mut().find(|old| old.key == tag.key) {
            Some(old) => old.value.clone_from(&tag.value),
            None => tags.push(tag.clone()),
        }
    }
}

/// Rejects a resource's tag list if it exceeds the maximum number of tags.
///
/// # Errors
/// [`ParameterError::TooManyTags`].
pub fn check_tag_count(tags: &[Tag]) -> Result<(), ParameterError> {
    if users_tags(tags).len() > TAGS_MAX {
        return Err(ParameterError::TooManyTags);
    }
    Ok(())
}

/// The `TagList` element.
#[must_use]
pub fn tag_list(tags: &[Tag]) -> XmlElement {
    XmlElement::list("TagList", tags, |tag| {
        XmlElement::new("Tag")
            .field("Key", &tag.key)
            .field("Value", &tag.value)
    })
}

/// Checks the length and the characters of one tag.
pub fn check_tag(key: &str, value: &str) -> Result<(), ParameterError> {
    let allowed = |c: char| c.is_alphanumeric() || c.is_whitespace() || "_.:/=+-@".contains(c);
    let problem = if key.chars().count() > KEY_CHARS_MAX {
        format!("The tag key {key} is longer than {KEY_CHARS_MAX} characters.")
    } else if value.chars().count() > VALUE_CHARS_MAX {
        format!("The value of tag {key} is longer than {VALUE_CHARS_MAX} characters.")
    } else if is_reserved(key) {
        format!("The tag key {key} begins with aws:, which is reserved.")
    } else if !key.chars().all(allowed) || !value.chars().all(allowed) {
        format!(
            "The tag {key} holds characters other than letters, digits, white space and _.:/=+-@"
        )
    } else {
        return Ok(());
    };
    Err(ParameterError::Invalid(problem))
}

/// Checks tags that are kept as a map against AWS's bounds.
///
/// # Errors
/// A sentence that names the bound.
pub fn check_tag_map(tags: &std::collections::BTreeMap<String, String>) -> Result<(), String> {
    if tags
        .keys()
        .filter(|key| !key.starts_with("aws:cloudformation:"))
        .count()
        > TAGS_MAX
        || tags.len() > 2 * TAGS_MAX
    {
        return Err(format!("A resource can have at most {TAGS_MAX} tags."));
    }
    let fits = tags.iter().all(|(key, value)| {
        (1..=128).contains(&key.chars().count()) && value.chars().count() <= 256
    });
    fits.then_some(())
        .ok_or_else(|| "A tag's key has 1 to 128 characters, and its value at most 256.".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::QueryForm;

    fn read(pairs: &[(&str, &str)]) -> Result<Vec<Tag>, ParameterError> {
        let tag = |(number, (key, value)): (usize, &(&str, &str))| {
            let name = format!("Tags.Tag.{}", number + 1);
            let encoded = |text: &str| text.replace('+', "%2B").replace(' ', "%20");
            format!(
                "{name}.Key={}&{name}.Value={}",
                encoded(key),
                encoded(value)
            )
        };
        let form: Vec<String> = pairs.iter().enumerate().map(tag).collect();
        let form = QueryForm::parse(form.join("&").as_bytes()).unwrap();
        read_tags(&form.root())
    }

    #[test]
    fn tags_are_read_and_put_to_others() {
        let mut tags = read(&[("team", "a b"), ("Stage", "")]).unwrap();
        put_tags(&mut tags, &read(&[("Stage", "+1"), ("new", "x")]).unwrap());
        let pairs: Vec<_> = tags.iter().map(|t| (&*t.key, &*t.value)).collect();
        assert_eq!(pairs, [("team", "a b"), ("Stage", "+1"), ("new", "x")]);
    }

    #[test]
    fn what_breaks_a_rule_is_refused() {
        let long = "k".repeat(KEY_CHARS_MAX + 1);
        let value = "v".repeat(VALUE_CHARS_MAX + 1);
        for (pairs, word) in [
            (&[(&*long, "")][..], "longer than 128"),
            (&[("k", &*value)], "longer than 256"),
            (&[("AWS:x", "")], "reserved"),
            (&[("a*", "")], "characters other than"),
            (&[("a", "1"), ("a", "2")], "more than once"),
        ] {
            let why = read(pairs).unwrap_err().to_string();
            assert!(why.contains(word), "{why}");
        }
        let keys: Vec<String> = (0..=TAGS_MAX).map(|n| n.to_string()).collect();
        let many: Vec<_> = keys.iter().map(|key| (key.as_str(), "")).collect();
        assert_eq!(read(&many), Err(ParameterError::TooManyTags));
    }
}
