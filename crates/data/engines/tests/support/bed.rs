//! Folders, certificates and ports for tests on real servers. The tests of `quorate-postgres` and `quorate-mysql` include this file.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_engines::TlsPemBundle;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
};
use tempfile::TempDir;

pub(crate) const READY: Duration = Duration::from_secs(60);

/// A test fixture: a folder for servers that the engine account can reach, and a certificate authority.
pub(crate) struct ServerFixture {
    folder: TempDir,
    authority: CertifiedIssuer<'static, KeyPair>,
}

impl ServerFixture {
    pub(crate) fn new() -> ServerFixture {
        let folder = tempfile::Builder::new()
            .prefix("quorate-engines-")
            .tempdir_in("/tmp")
            .unwrap();
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::DigitalSignature,
        ];
        params
            .distinguished_name
            .push(DnType::CommonName, "test authority");
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        fs::write(folder.path().join("ca.crt"), authority.pem()).unwrap();
        ServerFixture { folder, authority }
    }

    pub(crate) fn root(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.folder.path().join("ca.crt")
    }

    pub(crate) fn certificate(&self, common_name: &str) -> TlsPemBundle {
        let names = vec![String::from("127.0.0.1"), String::from("localhost")];
        let mut params = CertificateParams::new(names).unwrap();
        params
            .distinguished_name
            .push(DnType::CommonName, common_name);
        let key = KeyPair::generate().unwrap();
        TlsPemBundle {
            cert: params.signed_by(&key, &self.authority).unwrap().pem(),
            key: key.serialize_pem(),
            ca: self.authority.pem(),
        }
    }
}

pub(crate) fn free_port() -> u16 {
    quorate_base::reserve_loopback_port().unwrap().port()
}
