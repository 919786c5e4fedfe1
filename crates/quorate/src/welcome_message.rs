//! The greeting for a new user: that the region runs, what the host lacks, and what to type next.

use std::net::SocketAddr;
use std::path::Path;

use quorate_base::RegionName;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_views::doctor::{self, FindingSeverity};

/// The welcome message that is printed when the regions are running.
pub(crate) fn of_running(
    layout: &DataFolder,
    config: &InstallationConfig,
    regions: &[RegionName],
    api: SocketAddr,
) -> String {
    let names: Vec<&str> = regions.iter().map(RegionName::as_str).collect();
    let quorate = program();
    let data = data_option(layout);
    let mut steps = vec![
        (
            format!("eval \"$({quorate} env{data})\""),
            "point the aws command line and SDKs here",
        ),
        (
            format!("{quorate} console{data}"),
            "see the region live in a browser",
        ),
        (
            format!("{quorate} status{data}"),
            "show zones and resources",
        ),
        (
            format!("{quorate} drill multi-az{data}"),
            "kill a database's zone under load, and count",
        ),
        (
            format!("{quorate} doctor{data}"),
            "check what this machine can do",
        ),
    ];
    if config.is_for_tests {
        steps.insert(
            1,
            (format!("{quorate} reset{data}"), "remove all resources"),
        );
    }
    let key = Some(layout.archive_key())
        .filter(|file| file.exists() && !config.is_for_tests)
        .map(|file| {
            format!(
                "Keep a copy of {} elsewhere: `quorate restore` needs it.\n",
                file.display()
            )
        });
    let mut notes = key.unwrap_or_default();
    if config.is_published {
        let (first, last) = config.endpoint_ports;
        notes += &format!(
            "It listens on all of the container's addresses. Endpoints need `-p {first}-{last}:{first}-{last}`.\n"
        );
    }
    let width = steps.iter().map(|(command, _)| command.len()).max();
    let width = width.unwrap_or_default();
    let steps: Vec<String> = steps
        .iter()
        .map(|(command, what)| format!("  {command:<width$}  # {what}"))
        .collect();
    format!(
        "{}Quorate runs {}. API: http://{api}\n{notes}\nNext steps:\n{}",
        lacks(layout, config),
        names.join(", "),
        steps.join("\n"),
    )
}

/// The welcome message for a host on which Quorate is not running.
pub(crate) fn of_stopped(layout: &DataFolder, config: &InstallationConfig) -> String {
    let quorate = program();
    let data = data_option(layout);
    format!(
        "{}Quorate does not run. Start a region with `{quorate} up{data}`. `{quorate} doctor{data}` checks this machine.",
        lacks(layout, config)
    )
}

/// A warning line for each engine that is not installed, and for Aurora if it cannot run.
fn lacks(layout: &DataFolder, config: &InstallationConfig) -> String {
    let mut findings = doctor::engines(layout, config);
    findings.push(doctor::aurora());
    let lines: String = findings
        .iter()
        .filter(|finding| {
            finding.level != FindingSeverity::Ok
                && finding.check != doctor::DoctorFinding::CLASS_LIMITS
        })
        .map(|finding| format!("{}\n", finding.sentences()))
        .collect();
    if lines.is_empty() {
        lines
    } else {
        lines + "\n"
    }
}

/// The command that runs this program from the user's shell.
fn program() -> String {
    let paths = std::env::var_os("PATH").unwrap_or_default();
    let on_path =
        std::env::split_paths(&paths).find_map(|folder| folder.join("quorate").canonicalize().ok());
    let name = match std::env::current_exe() {
        Ok(own) if Some(&own) != on_path.as_ref() => {
            let here = std::env::current_dir().unwrap_or_default();
            match own.strip_prefix(here) {
                Ok(below) => shell_word(&Path::new(".").join(below)),
                Err(_) => shell_word(&own),
            }
        }
        _ => String::from("quorate"),
    };
    // Under sudo the data folder belongs to root, so later commands need sudo too.
    match std::env::var_os("SUDO_USER") {
        Some(_) if nix::unistd::Uid::effective().is_root() => format!("sudo {name}"),
        _ => name,
    }
}

/// The option that other commands need to find this data folder.
pub(crate) fn data_option(layout: &DataFolder) -> String {
    if DataFolder::new(None).is_ok_and(|default| default.root() == layout.root()) {
        String::new()
    } else {
        format!(" --data {}", shell_word(layout.root()))
    }
}

/// A path as one word of a shell.
pub(crate) fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+".contains(letter);
    if text.chars().all(is_plain) {
        text.into_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_one_word_of_the_shell() {
        for (path, word) in [
            ("/srv/quorate-1", "/srv/quorate-1"),
            ("/my data/$HOME", "'/my data/$HOME'"),
            ("/it's", r"'/it'\''s'"),
        ] {
            assert_eq!(shell_word(Path::new(path)), word);
        }
    }
}
