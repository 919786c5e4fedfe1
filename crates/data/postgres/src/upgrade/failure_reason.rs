//! Extracts the reason for a failure from the output of `pg_upgrade`.

use std::path::Path;

/// Maximum lines quoted from a details file that `pg_upgrade` names in its output.
const FILE_LINES_MAX: usize = 5;

/// Extracts why `pg_upgrade` failed: its output below the failed step. If that names a file with details, `read` loads it, and an
/// excerpt replaces the name.
pub(super) fn refusal(said: &str, read: impl Fn(&Path) -> Option<String>) -> String {
    let lines: Vec<&str> = said.lines().map(str::trim).collect();
    // `pg_upgrade` prints one line for each step, which ends with the step's result.
    let is_step = |line: &str| {
        let ends = [" ok", " fatal", "*failure*"];
        ends.iter().any(|end| line.ends_with(end)) || line.contains(" failed check: ")
    };
    let Some(failed) = lines.iter().rposition(|line| is_step(line)) else {
        return said.trim().to_owned();
    };
    // If the output names a log file, report only that log's last error.
    let logs = lines[failed + 1..]
        .iter()
        .filter_map(|line| line.split('"').nth(1));
    let mut logs = logs.map(Path::new).filter(|log| log.is_absolute());
    if let Some(log) = logs.find_map(&read) {
        return last_error(&log);
    }
    let mut reported = Vec::new();
    for line in &lines[failed + 1..] {
        let file = Path::new(line);
        let details = file.is_absolute().then(|| read(file)).flatten();
        match details {
            // Skip irrelevant lines of `pg_upgrade`'s output, including the unfinished "Checking" line that it leaves when it dies
            // during a check.
            _ if line.is_empty()
                || line.starts_with("Checking ")
                || *line == "Failure, exiting" => {}
            Some(details) => {
                let details = details.lines().take(FILE_LINES_MAX);
                reported.extend(details.map(|line| line.trim().to_owned()));
            }
            None => reported.push((*line).to_owned()),
        }
    }
    reported.join(" ")
}

/// The last error in a log, or its last lines if it has no error.
fn last_error(log: &str) -> String {
    let mut lines = log.lines().rev();
    let is_error = |line: &&str| {
        ["ERROR:", "FATAL:", "PANIC:"]
            .iter()
            .any(|mark| line.contains(mark))
    };
    if let Some(line) = lines.find(is_error) {
        return line.trim().to_owned();
    }
    let last: Vec<&str> = log.lines().rev().take(FILE_LINES_MAX).collect();
    last.into_iter()
        .rev()
        .map(str::trim)
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_the_check_that_failed_are_reported() {
        let said = "Checking cluster versions                    ok\n\
                    Checking for prepared transactions           fatal\n\n\
                    The source cluster contains prepared transactions\nFailure, exiting\n";
        let reported = refusal(said, |_| None);
        assert_eq!(
            reported,
            "The source cluster contains prepared transactions"
        );
        assert_eq!(refusal(&said.replace("fatal", ""), |_| None), reported);
        assert_eq!(refusal(" no space\n", |_| None), "no space");
    }

    #[test]
    fn of_a_log_its_last_error_is_reported() {
        let said = "Restoring database schemas in the new cluster\n*failure*\n\n\
                    Consult the last few lines of \"/x/pg_upgrade_dump_5.log\" for\n\
                    the probable cause of the failure.\nFailure, exiting";
        let log = "pg_restore: creating VIEW\npg_restore: error: ERROR:  column s.old does not exist\nLINE 9\n";
        let reported = refusal(said, |_| Some(log.to_owned()));
        assert_eq!(
            reported,
            "pg_restore: error: ERROR:  column s.old does not exist"
        );
        assert_eq!(last_error("one\ntwo\n"), "one two");
    }

    #[test]
    fn a_list_that_lies_in_a_file_is_reported_too() {
        let said = "Checking data type usage    failed check: Checking for reg* data types in user tables\n\n\
                    A list of the problem columns is in the file:\n    /x/tables_using_reg.txt\nFailure, exiting";
        let file = "In database: app\n  public.t.col\n3\n4\n5\n6";
        let read = |path: &Path| {
            path.ends_with("tables_using_reg.txt")
                .then(|| file.to_owned())
        };
        let reported = refusal(said, read);
        assert!(
            reported.ends_with("in the file: In database: app public.t.col 3 4 5"),
            "{reported}"
        );
    }
}
