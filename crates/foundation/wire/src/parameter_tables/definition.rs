//! The definition of a request parameter: its name, type, bounds, default, actions, and whether it is acted on, stored or
//! refused.

use serde::Serialize;

use crate::error::ParameterError;
use crate::query::QueryParams;

/// How Quorate treats a request parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ParameterSupport {
    /// The request parameter has the same effect in Quorate as at AWS.
    ActedOn,
    /// The parameter is stored, and returned where AWS returns it, but has no effect.
    Recorded,
    /// A request that sets the parameter to a meaningful value fails.
    Refused,
}

/// Checks a text. The error is a sentence for the user.
type TextValidator = fn(&str) -> Result<(), String>;

/// The type of an API request parameter, with its allowed values.
#[derive(Debug, Clone, Copy)]
pub(super) enum RequestParameterType {
    /// The action's handler parses the parameter itself.
    Handled,
    /// The parameter is accepted, and none of its values changes the result.
    Moot,
    Flag,
    Number(i64, i64),
    Words(&'static [&'static str]),
    Text(TextValidator),
    /// The request parameter is a list of strings. Holds the name that the request gives the list's items.
    List(&'static str),
    /// The request parameter may have any type. All its values are stored without validation.
    Any,
}

/// The definition of an API request parameter. Several parameters may share one, unless it also drives their parsing.
#[derive(Debug, Clone, Copy)]
pub struct RequestParameterSpec {
    pub(super) name: &'static str,
    /// The names of the other request parameters that share this definition.
    pub(super) further_names: &'static [&'static str],
    /// The API actions that accept this request parameter, by their one-letter codes. `*` means all actions of this table of
    /// parameters.
    actions: &'static str,
    pub(super) fate: ParameterSupport,
    pub(super) kind: RequestParameterType,
    pub(super) default: Option<&'static str>,
    pub(super) is_inherited: bool,
    pub(super) is_pending: bool,
    /// The parameter's field name in responses, if they include it.
    pub(super) response_name: Option<&'static str>,
    /// The phrase by which AWS's error messages refer to the parameter.
    called: Option<&'static str>,
    /// If the request parameter is restricted: the values accepted besides `false`, `0` and empty, and the advice in the error for
    /// any other value.
    pub(super) refusal: Option<(&'static [&'static str], &'static str)>,
}

const fn row(
    name: &'static str,
    actions: &'static str,
    kind: RequestParameterType,
) -> RequestParameterSpec {
    let is_plain = !matches!(
        kind,
        RequestParameterType::Handled | RequestParameterType::Moot | RequestParameterType::Any
    );
    RequestParameterSpec {
        name,
        further_names: &[],
        actions,
        fate: ParameterSupport::ActedOn,
        kind,
        default: None,
        is_inherited: false,
        is_pending: false,
        response_name: if is_plain { Some(name) } else { None },
        called: None,
        refusal: None,
    }
}

const fn shared_row(
    names: &'static [&'static str],
    actions: &'static str,
    kind: RequestParameterType,
) -> RequestParameterSpec {
    let (name, further_names) = names.split_first().expect("a row has a name");
    RequestParameterSpec {
        further_names,
        ..row(name, actions, kind)
    }
}

/// Defines request parameters that the handlers parse and act on themselves.
#[must_use]
pub const fn acted(names: &'static [&'static str], actions: &'static str) -> RequestParameterSpec {
    shared_row(names, actions, RequestParameterType::Handled)
}

/// Defines request parameters that the handlers parse and store, but that have no effect.
#[must_use]
pub const fn recorded(
    names: &'static [&'static str],
    actions: &'static str,
) -> RequestParameterSpec {
    acted(names, actions).recorded()
}

/// Defines request parameters that are accepted and ignored, because no value would change the result. An example is
/// `IncludeShared`, since nothing is shared.
#[must_use]
pub const fn accepted_and_ignored(
    names: &'static [&'static str],
    actions: &'static str,
) -> RequestParameterSpec {
    shared_row(names, actions, RequestParameterType::Moot)
}

/// Parameters that are refused unless they are `false`, `0` or empty. `remedy` is a clause that says what to do, or a whole
/// sentence with its full stop.
#[must_use]
pub const fn refused(
    names: &'static [&'static str],
    actions: &'static str,
    remedy: &'static str,
) -> RequestParameterSpec {
    RequestParameterSpec {
        fate: ParameterSupport::Refused,
        ..accepted_and_ignored(names, actions).refusing(&[], remedy)
    }
}

/// Defines a request parameter that fails the request unless it has one of these values. The first value is its default.
#[must_use]
pub const fn only(
    name: &'static str,
    actions: &'static str,
    values: &'static [&'static str],
    remedy: &'static str,
) -> RequestParameterSpec {
    RequestParameterSpec {
        fate: ParameterSupport::Refused,
        ..row(name, actions, RequestParameterType::Moot)
            .refusing(values, remedy)
            .or(values[0])
    }
}

/// Defines a Boolean request parameter, false by default.
#[must_use]
pub const fn flag(name: &'static str, actions: &'static str) -> RequestParameterSpec {
    row(name, actions, RequestParameterType::Flag).or("false")
}

/// Defines an integer request parameter with bounds.
#[must_use]
pub const fn number(
    name: &'static str,
    actions: &'static str,
    min: i64,
    max: i64,
) -> RequestParameterSpec {
    row(name, actions, RequestParameterType::Number(min, max))
}

/// Defines a request parameter that takes one of these values.
#[must_use]
pub const fn words(
    name: &'static str,
    actions: &'static str,
    words: &'static [&'static str],
) -> RequestParameterSpec {
    row(name, actions, RequestParameterType::Words(words))
}

/// Defines a request parameter that takes any string.
#[must_use]
pub const fn text(name: &'static str, actions: &'static str) -> RequestParameterSpec {
    checked(name, actions, |_| Ok(()))
}

/// Defines a string request parameter with its own validation function.
#[must_use]
pub const fn checked(
    name: &'static str,
    actions: &'static str,
    check: TextValidator,
) -> RequestParameterSpec {
    row(name, actions, RequestParameterType::Text(check))
}

/// Defines a request parameter that is a list of strings. It is not added to responses automatically, since each list has its own
/// shape there.
#[must_use]
pub const fn list(
    name: &'static str,
    actions: &'static str,
    item: &'static str,
) -> RequestParameterSpec {
    row(name, actions, RequestParameterType::List(item)).hidden()
}

/// Defines a request parameter of any type that is stored, but never returned.
#[must_use]
pub const fn any(name: &'static str, actions: &'static str) -> RequestParameterSpec {
    row(name, actions, RequestParameterType::Any).recorded()
}

/// The maximum number of items in a request parameter that is a list.
const ITEMS_MAX: usize = 64;
/// The most bytes of a text or an item: AWS's bound for ARNs.
const TEXT_BYTES_MAX: usize = 2_048;

impl RequestParameterSpec {
    /// Marks the parameter as stored, but without effect.
    #[must_use]
    pub const fn recorded(self) -> RequestParameterSpec {
        RequestParameterSpec {
            fate: ParameterSupport::Recorded,
            ..self
        }
    }

    /// Sets the parameter's default value.
    #[must_use]
    pub const fn or(self, default: &'static str) -> RequestParameterSpec {
        RequestParameterSpec {
            default: Some(default),
            ..self
        }
    }

    /// Makes restores and replicas inherit the parameter from their source, instead of getting the default.
    #[must_use]
    pub const fn inherited(self) -> RequestParameterSpec {
        RequestParameterSpec {
            is_inherited: true,
            ..self
        }
    }

    /// Makes changes of the parameter pending until the controller has applied them.
    #[must_use]
    pub const fn pending(self) -> RequestParameterSpec {
        RequestParameterSpec {
            is_pending: true,
            ..self
        }
    }

    /// Includes this request parameter's value in API responses, under the same name.
    #[must_use]
    pub const fn in_response(self) -> RequestParameterSpec {
        self.in_response_as(self.name)
    }

    /// Includes the parameter in responses, under another name.
    #[must_use]
    pub const fn in_response_as(self, name: &'static str) -> RequestParameterSpec {
        RequestParameterSpec {
            response_name: Some(name),
            ..self
        }
    }

    /// Leaves this request parameter out of the fields that are added to API responses automatically.
    #[must_use]
    pub const fn hidden(self) -> RequestParameterSpec {
        RequestParameterSpec {
            response_name: None,
            ..self
        }
    }

    /// Sets the phrase by which error messages refer to the parameter, to match AWS's.
    #[must_use]
    pub const fn called(self, words: &'static str) -> RequestParameterSpec {
        RequestParameterSpec {
            called: Some(words),
            ..self
        }
    }

    /// Makes the request parameter fail a request if it has a value other than those in `but`, as [`refused`] does.
    #[must_use]
    pub const fn refusing(
        self,
        but: &'static [&'static str],
        remedy: &'static str,
    ) -> RequestParameterSpec {
        RequestParameterSpec {
            refusal: Some((but, remedy)),
            ..self
        }
    }

    pub(super) fn is_taken_by(&self, letter: char) -> bool {
        self.actions == "*" || self.actions.contains(letter)
    }

    pub(super) fn is_plain(&self) -> bool {
        !matches!(
            self.kind,
            RequestParameterType::Handled | RequestParameterType::Moot
        )
    }

    pub(super) fn default_texts(&self) -> Vec<String> {
        self.default.iter().map(|text| (*text).to_owned()).collect()
    }

    /// Parses and validates this parameter from a request; none if it is absent.
    pub(super) fn parse(
        &self,
        params: &QueryParams<'_>,
    ) -> Result<Option<Vec<String>>, ParameterError> {
        let name = self.name;
        let invalid = |value: &str, rule: String| {
            let value: String = value.chars().take(64).collect();
            ParameterError::Invalid(match self.called {
                Some(words) => format!("Invalid {words}: {value}. {rule}"),
                None => format!("Invalid value {value} for {name}. {rule}"),
            })
        };
        let texts = match (self.kind, params.text(name)) {
            (RequestParameterType::List(item), _) => params.texts(name, item),
            (RequestParameterType::Any, _) => {
                Some(params.leaves(name)).filter(|leaves| !leaves.is_empty())
            }
            (RequestParameterType::Handled | RequestParameterType::Moot, _) | (_, None) => None,
            (RequestParameterType::Flag, _) => {
                return Ok(params.boolean(name)?.map(|flag| vec![flag.to_string()]));
            }
            (RequestParameterType::Number(min, max), Some(text)) => {
                return match params.integer(name)?.filter(|n| (min..=max).contains(n)) {
                    Some(number) => Ok(Some(vec![number.to_string()])),
                    None => Err(invalid(text, format!("Must be between {min} and {max}."))),
                };
            }
            (RequestParameterType::Words(words), Some(text)) if words.contains(&text) => {
                Some(vec![text])
            }
            (RequestParameterType::Words(words), Some(text)) => {
                return Err(invalid(
                    text,
                    format!("Must be one of: {}", words.join(", ")),
                ));
            }
            (RequestParameterType::Text(check), Some(text)) => {
                check(text).map_err(ParameterError::Invalid)?;
                Some(vec![text])
            }
        };
        let given = texts.as_deref().unwrap_or_default();
        if given.len() > ITEMS_MAX || given.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            return Err(ParameterError::Invalid(format!(
                "{name} must have at most {ITEMS_MAX} values of at most {TEXT_BYTES_MAX} bytes."
            )));
        }
        Ok(texts.map(|texts| texts.into_iter().map(str::to_owned).collect()))
    }
}
