//! The checks of `quorate doctor` on the API's TLS: plain HTTP beyond loopback, and the certificate that the operator supplies.

use quorate_base::UnixMillis;
use quorate_installation::api_tls_settings::CertificateFiles;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::RunningProcessRecord;

use super::DoctorFinding;

const WARN_BEFORE_MS: u64 = 14 * 86_400_000;

pub(super) fn tls(
    config: &InstallationConfig,
    running: Option<&RunningProcessRecord>,
) -> Vec<DoctorFinding> {
    let offer = running.map_or_else(|| config.tls_offer(), |running| running.tls.clone());
    let mut findings = vec![match offer.warning() {
        Some((risk, remedy)) => DoctorFinding::warning("TLS", risk, remedy),
        None => DoctorFinding::ok("TLS", "Only this host can use plain HTTP."),
    }];
    findings.extend(offer.files.as_ref().map(certificate));
    findings
}

fn certificate(files: &CertificateFiles) -> DoctorFinding {
    const CHECK: &str = "certificate";
    let remedy = "Replace the files of `tls_certificate` and `tls_key`. No restart is needed.";
    match files
        .expiry()
        .map(|end| (end, end.millis_since(UnixMillis::now())))
    {
        Err(why) => DoctorFinding::problem(CHECK, format!("Quorate {why:#}."), remedy),
        Ok((end, 0)) => DoctorFinding::problem(CHECK, format!("It expired at {end}."), remedy),
        Ok((end, ..WARN_BEFORE_MS)) => {
            DoctorFinding::warning(CHECK, format!("It expires at {end}."), remedy)
        }
        Ok((end, _)) => DoctorFinding::ok(CHECK, format!("It is valid until {end}.")),
    }
}
