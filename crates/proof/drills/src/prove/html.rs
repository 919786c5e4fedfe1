//! The results of `quorate prove` as a self-contained HTML page, without scripts, fonts or images.

use super::report::{COLUMNS, ProveResults, ScenarioReport, ScenarioVerdict};

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Quorate: promises under faults</title>
<style>
:root { color-scheme: light dark; --text: #1c2128; --page: #fff; --line: #d0d7de; --held: #116329; --broken: #b3001b; --not-run: #7d4e00; }
@media (prefers-color-scheme: dark) {
  :root { --text: #e6edf3; --page: #0d1117; --line: #3d444d; --held: #56d364; --broken: #ff8a80; --not-run: #e3b341; }
}
body { font: 16px/1.5 system-ui, sans-serif; color: var(--text); background: var(--page); max-width: 75rem; margin: 2rem auto; padding: 0 1rem; }
.table { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { padding: .4rem .7rem; border-bottom: 1px solid var(--line); text-align: left; vertical-align: bottom; }
tbody { white-space: nowrap; }
tr > :nth-child(n+4):not(:last-child) { text-align: right; }
.held, .broken, .not-run { font-weight: 600; }
.held { color: var(--held); }
.broken { color: var(--broken); }
.not-run { color: var(--not-run); }
</style>
</head>
<body>
<h1>Quorate: promises under faults</h1>"#;
const METHOD: &str = "Clients wrote through the endpoints before, during and after each fault. A fault at a zone kills all its \
    processes at once. Readers asked for writes right after their acknowledgement. A read that missed its write is stale, \
    and the lag lasts until a read finds it.";

impl ProveResults {
    /// Renders the proof's results as a self-contained HTML page.
    #[must_use]
    pub fn html(&self) -> String {
        let heading = |text| format!("<th scope=\"col\">{}</th>", escaped(text));
        let paragraph = |text: &str| format!("<p>{}</p>", escaped(text));
        let mut lines = vec![
            HEAD.to_owned(),
            format!(
                "<p class=\"{}\">{}</p>",
                class(self.verdict),
                escaped(self.summary())
            ),
            paragraph(&self.setting),
            String::from("<div class=\"table\" tabindex=\"0\"><table>"),
            format!("<thead><tr>{}</tr></thead>", COLUMNS.map(heading).concat()),
            String::from("<tbody>"),
        ];
        lines.extend(self.rows.iter().map(table_row));
        lines.push(String::from("</tbody></table></div>"));
        lines.extend(self.footnotes().iter().map(|note| paragraph(note)));
        lines.push(paragraph(METHOD));
        lines.push(String::from("</body>\n</html>\n"));
        lines.join("\n")
    }
}

fn table_row(row: &ScenarioReport) -> String {
    let [service, between @ .., verdict] = row.cells().map(|cell| escaped(&cell));
    format!(
        "<tr><th scope=\"row\">{service}</th><td>{}</td><td class=\"{}\">{verdict}</td></tr>",
        between.join("</td><td>"),
        class(row.verdict)
    )
}

fn class(verdict: ScenarioVerdict) -> &'static str {
    match verdict {
        ScenarioVerdict::Held => "held",
        ScenarioVerdict::Broken => "broken",
        ScenarioVerdict::NotRun => "not-run",
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProveScenario;

    #[test]
    fn the_words_of_an_error_stay_text() {
        let row = ScenarioReport::not_run(ProveScenario::Aurora, String::from("<b>\"a\" & b</b>"));
        let page = ProveResults::new(String::from("<i>"), vec![row]).html();
        assert!(page.contains("Aurora: &lt;b&gt;&quot;a&quot; &amp; b&lt;/b&gt;"));
        assert!(!page.contains("<b>") && !page.contains("<i>"));
        assert!(page.contains("<td class=\"not-run\">not run</td>"));
    }
}
