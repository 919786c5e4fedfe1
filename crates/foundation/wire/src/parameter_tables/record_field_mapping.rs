//! Maps request parameters to the fields of a resource's catalog record.

use std::collections::BTreeMap;

/// The values of parameters that have no field of their own, by name.
pub type UnmappedParameters = BTreeMap<String, Vec<String>>;

/// A field of a catalog record that stores a request parameter's value. Values pass as lists of strings: empty for no value, one
/// for a scalar, any number for a list.
pub trait ParameterBackedRecordField {
    /// The field's value as strings: none if it is unset, and one for a scalar.
    fn texts(&self) -> Vec<String>;
    /// Stores a value that has already been validated against the parameter's definition.
    fn set(&mut self, texts: &[String]);
}

macro_rules! scalars {
    ($($scalar:ty),*) => {$(
        impl ParameterBackedRecordField for $scalar {
            fn texts(&self) -> Vec<String> {
                vec![self.to_string()]
            }

            fn set(&mut self, texts: &[String]) {
                let parse = |text: &String| text.parse().expect("a row's bounds fit its field");
                *self = texts.first().map(parse).unwrap_or_default();
            }
        }
    )*};
}

scalars!(bool, u8, u16, u32, String);

impl<T: ParameterBackedRecordField + Default> ParameterBackedRecordField for Option<T> {
    fn texts(&self) -> Vec<String> {
        self.as_ref().map(T::texts).unwrap_or_default()
    }

    fn set(&mut self, texts: &[String]) {
        match texts {
            [] => *self = None,
            _ => self.get_or_insert_default().set(texts),
        }
    }
}

impl ParameterBackedRecordField for Vec<String> {
    fn texts(&self) -> Vec<String> {
        self.clone()
    }

    fn set(&mut self, texts: &[String]) {
        *self = texts.to_vec();
    }
}

/// A catalog record that stores request parameters by their AWS names. [`holder!`](crate::holder) implements it.
pub trait ParameterBackedRecord {
    /// The stored value of the request parameter `name`, as a list of strings.
    fn member(&self, name: &str) -> Vec<String>;
    /// Stores the value of the request parameter `name` in the record.
    fn set_member(&mut self, name: &str, texts: &[String]);
}

impl ParameterBackedRecord for UnmappedParameters {
    fn member(&self, name: &str) -> Vec<String> {
        self.get(name).cloned().unwrap_or_default()
    }

    fn set_member(&mut self, name: &str, texts: &[String]) {
        match texts {
            [] => self.remove(name),
            _ => self.insert(name.to_owned(), texts.to_vec()),
        };
    }
}

/// Implements [`ParameterBackedRecord`] for a catalog record, by mapping each request parameter to a field. `_` names the field
/// that stores all other parameters, if there is one. The parameters under `computed` appear in responses, but are not set from
/// requests.
#[macro_export]
macro_rules! holder {
    ($record:ty as $it:ident { $($($name:literal)|+ => $field:expr,)* $(_ => $others:expr,)? }
     $(computed { $($computed:literal => $value:expr,)* })?) => {
        impl $crate::parameter_tables::ParameterBackedRecord for $record {
            fn member(&self, name: &str) -> Vec<String> {
                let $it = self;
                let others: &[&dyn $crate::parameter_tables::ParameterBackedRecord] = &[$(&$others)?];
                match name {
                    $($($name)|+ => $crate::parameter_tables::ParameterBackedRecordField::texts(&$field),)*
                    $($($computed => $crate::parameter_tables::ParameterBackedRecordField::texts(&$value),)*)?
                    _ => others.iter().flat_map(|others| others.member(name)).collect(),
                }
            }

            fn set_member(&mut self, name: &str, texts: &[String]) {
                let $it = self;
                match name {
                    $($($name)|+ => $crate::parameter_tables::ParameterBackedRecordField::set(&mut $field, texts),)*
                    _ => {
                        let others: &mut [&mut dyn $crate::parameter_tables::ParameterBackedRecord] = &mut [$(&mut $others)?];
                        let others = others.first_mut().expect("a record has a field for each member that it is given");
                        others.set_member(name, texts);
                    }
                }
            }
        }
    };
}
