//! The web console's static files, as they are in `web/`.

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        [$(($name, include_str!(concat!("../web/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = &files![
    "api.js",
    "aws.js",
    "cards.js",
    "clock.js",
    "create.js",
    "dialog.js",
    "dom.js",
    "drill.js",
    "events.js",
    "icon.svg",
    "index.html",
    "items/csv.js",
    "items/editor.js",
    "items/search.js",
    "items/values.js",
    "kinds/cache.js",
    "kinds/cluster.js",
    "kinds/database.js",
    "kinds/deployment.js",
    "kinds/global.js",
    "kinds/instance.js",
    "kinds/kinds.js",
    "kinds/proxy.js",
    "kinds/snapshots.js",
    "kinds/table.js",
    "korean.js",
    "links.js",
    "loaded.js",
    "logs.js",
    "main.js",
    "model.js",
    "offers.js",
    "pages.css",
    "pages/admin.js",
    "pages/backups.js",
    "pages/change.js",
    "pages/connect.js",
    "pages/copies.js",
    "pages/hot-keys.js",
    "pages/insights.js",
    "pages/items.js",
    "pages/keys.js",
    "pages/logs.js",
    "pages/monitoring.js",
    "pages/network.js",
    "pages/overview.js",
    "pages/parameters.js",
    "pages/query.js",
    "pages/resources.js",
    "pages/table-settings.js",
    "parts.js",
    "permissions.js",
    "picture.js",
    "plots.js",
    "scripts.js",
    "sign-in.js",
    "state.js",
    "style.css",
    "task.js",
    "words.js",
];

/// The content type and the text of a file.
pub(crate) fn find(name: &str) -> Option<(&'static str, &'static str)> {
    let (_, text) = FILES.iter().find(|(known, _)| *known == name)?;
    let content_type = match name.rsplit('.').next()? {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some((content_type, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_module_that_is_imported_is_there() {
        for (file, text) in FILES {
            let folder = file.trim_end_matches(|letter| letter != '/');
            for path in text
                .split(" from \".")
                .skip(1)
                .filter_map(|rest| rest.split('"').next())
            {
                let name = path
                    .strip_prefix("./")
                    .map_or_else(|| format!("{folder}{}", &path[1..]), str::to_owned);
                assert!(find(&name).is_some(), "{file} imports {name}");
            }
        }
    }

    /// Checks that every English text, which is the argument of a call of `t`, is a key in the Korean translations.
    #[test]
    fn each_text_has_a_korean_one() {
        let (_, korean) = find("korean.js").unwrap();
        let calls = FILES.iter().flat_map(|(_, text)| {
            let is_call = |at: usize| !text.as_bytes()[at - 1].is_ascii_alphabetic();
            let starts = text.match_indices("t(").filter(move |(at, _)| is_call(*at));
            starts.filter_map(|(at, _)| {
                text[at + 2..]
                    .trim_start()
                    .strip_prefix('"')?
                    .split('"')
                    .next()
            })
        });
        let texts: Vec<&str> = calls.collect();
        let missing = texts
            .iter()
            .filter(|text| !korean.contains(&format!("\"{text}\":")));
        assert!(texts.len() > 50);
        assert_eq!(Vec::from_iter(missing), Vec::<&&str>::new());
    }
}
