"""Two ClickHouse servers: a real but old one, and a current engine behind a stand-in for its HTTP interface."""

import shutil

import servers


class ClickHouseServer(servers.Server):
    """Debian's clickhouse-server."""

    def command(self) -> list[object]:
        (self.folder / "users.xml").write_text(
            "<yandex><profiles><default/></profiles><quotas><default/></quotas><users><default><password/>"
            "<networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>"
            "</default></users></yandex>")
        (self.folder / "config.xml").write_text(
            f"<yandex><listen_host>127.0.0.1</listen_host><http_port>{self.port}</http_port>"
            f"<path>{self.folder}/data/</path><users_config>users.xml</users_config>"
            "<mark_cache_size>16777216</mark_cache_size><logger><level>warning</level><console>1</console></logger>"
            "</yandex>")
        binary = shutil.which("clickhouse-server") or "/usr/sbin/clickhouse-server"
        return [binary, f"--config-file={self.folder / 'config.xml'}"]


class ChdbServer(servers.Server):
    """A current ClickHouse engine behind the HTTP stand-in of the sinks suite."""

    def command(self) -> list[object]:
        config = self.folder / "config.xml"
        config.write_text("<clickhouse/>")
        return [servers.packages(), servers.nodes.HERE / "harness" / "clickhouse.py", self.port,
                self.folder / "data", config]
