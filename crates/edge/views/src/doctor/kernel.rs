//! The check of `quorate doctor` that lists the features which an older Linux kernel lacks.

use quorate_rds::offerings::version_key;

use super::DoctorFinding;

const CHECK: &str = "kernel";
const NEEDS: [([u64; 2], &str); 3] = [
    ([5, 6], "added engines"),
    ([5, 9], "direct connections"),
    ([5, 14], "CPU and memory limits"),
];

pub(super) fn kernel() -> DoctorFinding {
    match std::fs::read_to_string("/proc/sys/kernel/osrelease") {
        Ok(release) => of_release(release.trim()),
        Err(error) => DoctorFinding::warning(
            CHECK,
            format!("Its version is unknown: {error}."),
            "Mount /proc.",
        ),
    }
}

fn of_release(release: &str) -> DoctorFinding {
    let lacking = NEEDS
        .into_iter()
        .filter(|(since, _)| version_key(release)[..] < since[..]);
    let lacking: Vec<&str> = lacking.map(|(_, feature)| feature).collect();
    if lacking.is_empty() {
        return DoctorFinding::ok(CHECK, format!("Linux {release} is new enough."));
    }
    DoctorFinding::warning(
        CHECK,
        format!("Linux {release} is too old for {}.", lacking.join(", ")),
        "Use Linux 5.14 or later.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_kernels_missing_features_are_reported() {
        assert!(
            of_release("5.10.0-35-amd64")
                .found
                .ends_with("too old for CPU and memory limits.")
        );
        assert!(of_release("4.18.0").found.contains("added engines"));
        assert!(of_release("5.14.0").remedy.is_none());
    }
}
