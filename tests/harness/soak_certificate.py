"""The operator's own certificate for the API of the clients' gateway (docs/reference/tls.md)."""

import socket
import ssl
import subprocess

from .page import CLIENT

_NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
_X509_V_ERR_CERT_HAS_EXPIRED = 10


class ApiCertificate:
    def __init__(self, folder):
        folder.mkdir()
        self.folder = folder
        self.authority = folder / "ca.pem"
        self.settings = f'tls_certificate = "{folder}/api.pem"\ntls_key = "{folder}/api.key"\n'
        self._openssl(f"req -x509 {_NEW_KEY} -subj /CN=ca -addext keyUsage=keyCertSign -keyout ca.key -out ca.pem")
        self._openssl(f"req {_NEW_KEY} -subj /CN=api -addext subjectAltName=IP:{CLIENT} -keyout api.key -out api.csr")
        self.issue(days=30)

    def issue(self, days):
        self._openssl(f"x509 -req -in api.csr -copy_extensions copy -CA ca.pem -CAkey ca.key -days {days} -out new.pem")
        (self.folder / "new.pem").rename(self.folder / "api.pem")

    def is_expired(self):
        """Whether the gateway presents an expired certificate."""
        context = ssl.create_default_context(cafile=self.authority)
        try:
            with socket.create_connection((CLIENT, 4566), 10) as plain:
                context.wrap_socket(plain, server_hostname=CLIENT).close()
        except ssl.SSLCertVerificationError as error:
            if error.verify_code != _X509_V_ERR_CERT_HAS_EXPIRED:
                raise
            return True
        return False

    def _openssl(self, words):
        subprocess.run(["openssl", *words.split()], cwd=self.folder, check=True, capture_output=True)
