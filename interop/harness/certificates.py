"""Certificates for nodes and clients on loopback, made with openssl."""

import pathlib
import subprocess


class Authority:
    """Signs certificates. Each lies in one PEM file with its key, as `ssl.keystore.location` takes it."""

    def __init__(self, folder, name="authority"):
        self.folder = pathlib.Path(folder)
        self.folder.mkdir(parents=True, exist_ok=True)
        self.key, self.certificate = self.folder / f"{name}.key", self.folder / f"{name}.pem"
        openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30", "-subj", f"/CN={name}",
                "-addext", "keyUsage=critical,keyCertSign,cRLSign", "-keyout", self.key, "-out", self.certificate)

    def sign(self, name, host="127.0.0.1", days=30, password=None):
        """The file with a certificate for a name and a host, and its key. With 0 days it has expired a second later."""
        key, request, chain, file = (self.folder / f"{name}.{kind}" for kind in ("key", "csr", "crt", "pem"))
        hide = ("-aes256", "-pass", f"pass:{password}") if password else ()
        openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-out", key, *hide)
        unlock = ("-passin", f"pass:{password}") if password else ()
        openssl("req", "-new", "-key", key, "-subj", f"/O=Ottla/CN={name}", "-out", request, *unlock)
        kind = "IP" if host.replace(".", "").isdigit() else "DNS"
        names = self.folder / f"{name}.ext"
        names.write_text(f"subjectAltName={kind}:{host}\n")
        openssl("x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self.key, "-CAcreateserial", "-extfile", names,
                "-out", chain, "-days", days)
        file.write_text(key.read_text() + chain.read_text())
        return file


def openssl(*words):
    done = subprocess.run(["openssl", *map(str, words)], capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(f"openssl {words[0]}: {done.stderr}")
