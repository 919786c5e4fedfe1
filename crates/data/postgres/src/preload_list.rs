//! The list of libraries that a server loads at its start: Quorate's modules and the user's own.

use std::path::Path;

/// The value of `shared_preload_libraries`: the modules, then what the parameters ask for. A server
/// loads nothing at all of a list that it cannot read, so one like that is left out.
pub(crate) fn preloaded<'m>(
    modules: impl Iterator<Item = &'m Path>,
    requested: Option<&str>,
) -> String {
    let quoted = |module: &Path| format!("\"{}\"", module.to_string_lossy().replace('"', "\"\""));
    let requested = requested.map(str::trim).filter(|list| is_list(list));
    let names = modules.map(quoted).chain(requested.map(str::to_owned));
    names.collect::<Vec<_>>().join(", ")
}

/// Whether PostgreSQL parses this as a valid, non-empty list of libraries (`SplitDirectoriesString`).
fn is_list(list: &str) -> bool {
    let mut rest = list;
    loop {
        rest = rest.trim_start();
        rest = match rest.strip_prefix('"') {
            Some(mut quoted) => loop {
                let Some(end) = quoted.find('"') else {
                    return false;
                };
                quoted = &quoted[end + 1..];
                match quoted.strip_prefix('"') {
                    Some(more) => quoted = more,
                    None => break quoted.trim_start(),
                }
            },
            None => {
                let end = rest.find(',').unwrap_or(rest.len());
                if end == 0 {
                    return false;
                }
                &rest[end..]
            }
        };
        match rest.strip_prefix(',') {
            Some(more) => rest = more,
            None => return rest.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_module_comes_first_and_the_users_list_is_kept() {
        let module = Path::new("/var/lib/a \"b\"/g.so");
        let quoted = "\"/var/lib/a \"\"b\"\"/g.so\"";
        let preloaded = |requested| preloaded([module].into_iter(), requested);
        assert_eq!(preloaded(None), quoted);
        assert_eq!(preloaded(Some("  ")), quoted);
        let list = "pg_stat_statements, \"odd,\"\"name\" ,auto_explain";
        assert_eq!(preloaded(Some(list)), format!("{quoted}, {list}"));
    }

    #[test]
    fn a_list_that_the_server_cannot_read_does_not_take_the_module_with_it() {
        for list in ["a,", ",a", "a,,b", "\"a", "\"a\" b", "\"a\"\"", ","] {
            assert!(!is_list(list), "{list}");
        }
        for list in ["a", "a b", "a,b", "\"a\"", "\"\"", "\"a\"\"b\", c"] {
            assert!(is_list(list), "{list}");
        }
    }
}
