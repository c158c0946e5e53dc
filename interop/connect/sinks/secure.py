"""The servers of the harness when they accept only connections with TLS, and clients that look at them."""

import json
import ssl
import urllib.request

from harness import databases, servers
from harness.certificates import Authority

__all__ = ["Authority", "ClickHouse", "Look", "MariaDb", "Minio", "Mongo", "Postgres", "RabbitMq"]


class Secure:
    """A server with a certificate for 127.0.0.1. Its files are `certificate` (with the key), `.crt` and `.key`."""

    def __init__(self, folder, *arguments):
        self.authority = arguments[-1]
        self.certificate = self.authority.sign(type(self).__name__.lower())
        super().__init__(folder, *arguments[:-1])


class Postgres(Secure, servers.Postgres):
    def initialize(self):
        super().initialize()
        for kind in ("crt", "key"):
            file = self.directory / f"server.{kind}"
            file.write_bytes(self.certificate.with_suffix(f".{kind}").read_bytes())
            file.chmod(0o600)
            self.hand_over(file)
        (self.directory / "data" / "pg_hba.conf").write_text("hostssl all all 127.0.0.1/32 trust\n")

    def command(self):
        options = {"ssl": "on", "ssl_cert_file": self.directory / "server.crt", "ssl_key_file": self.directory / "server.key"}
        return [*super().command(), *(word for name, value in options.items() for word in ("-c", f"{name}={value}"))]


class MariaDb(Secure, databases.MariaDb):
    def command(self):
        return [*super().command(), f"--ssl-cert={self.certificate.with_suffix('.crt')}",
                f"--ssl-key={self.certificate.with_suffix('.key')}", "--require-secure-transport=ON"]


class Minio(servers.Minio):
    def __init__(self, folder, authority):
        super().__init__(folder)
        self.require_tls(authority)


class Mongo(Secure, databases.Mongo):
    def command(self):
        return [*super().command(), "--tlsMode", "requireTLS", "--tlsCertificateKeyFile", self.certificate,
                "--tlsCAFile", self.authority.certificate, "--tlsAllowConnectionsWithoutCertificates"]


class RabbitMq(Secure, servers.RabbitMq):
    def settings(self):
        return {"listeners.tcp": "none", "listeners.ssl.1": f"127.0.0.1:{self.port}", "ssl_options.cacertfile": self.authority.certificate,
                "ssl_options.certfile": self.certificate.with_suffix(".crt"), "ssl_options.keyfile": self.certificate.with_suffix(".key")}


class ClickHouse(Secure, databases.Chdb):
    def command(self):
        return [*super().command(), self.certificate]


class Look:
    """Clients that trust the authority."""

    def __init__(self, authority):
        self.file = str(authority.certificate)

    def postgres(self, server):
        import psycopg
        return psycopg.connect(f"host=127.0.0.1 port={server.port} user=postgres dbname=postgres sslmode=verify-full "
                               f"sslrootcert={self.file}", autocommit=True)

    def mariadb(self, server, database=None):
        import pymysql
        return pymysql.connect(host="127.0.0.1", port=server.port, user="root", database=database, autocommit=True, ssl_ca=self.file)

    def s3(self, server):
        import boto3
        return boto3.client("s3", endpoint_url=f"https://127.0.0.1:{server.port}", aws_access_key_id=server.KEY, verify=self.file,
                            aws_secret_access_key=server.SECRET, region_name="us-east-1")

    def mongo(self, server):
        import pymongo
        return pymongo.MongoClient("127.0.0.1", server.port, tls=True, tlsCAFile=self.file)

    def clickhouse(self, server, query):
        request = urllib.request.Request(f"https://127.0.0.1:{server.port}/", data=query.encode(), method="POST")
        with urllib.request.urlopen(request, timeout=60, context=ssl.create_default_context(cafile=self.file)) as answer:
            return [json.loads(line) for line in answer.read().splitlines()]
