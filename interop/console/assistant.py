"""What an assistant does with a cluster, through the official library of the Model Context Protocol.

assistant.py OTTLA BOOTSTRAP URL UNREACHABLE_URL: over HTTP and over the standard streams, as new clients do it and as older ones do."""

import asyncio
import json
import sys

from mcp import Client, MCPError, StdioServerParameters


async def use(server, mode, may_change):
    """Finds out why a group is late, and what a record holds."""
    async with Client(server, mode=mode) as client:
        tools = {tool.name: tool for tool in (await client.list_tools()).tools}
        assert ("create_topic" in tools) == may_change, sorted(tools)
        assert tools["explain_lag"].input_schema["required"] == ["group"]

        async def ask(tool, /, **arguments):
            result = await client.call_tool(tool, arguments)
            text = result.content[0].text
            assert result.is_error or json.loads(text) == result.structured_content, tool
            return text if result.is_error else result.structured_content

        groups = await ask("list_groups", search="statistics")
        assert [group["id"] for group in groups["groups"]] == ["statistics"], groups
        why = (await ask("explain_lag", group="statistics"))["reason"]["text"]
        assert "The group has no active members" in why, why
        found = await ask("read_records", topic="orders", search="9007199254741000", limit=1)
        assert "9007199254741000" in found["records"][0]["value"]["text"], found
        assert "Group nobody does not exist" in await ask("explain_lag", group="nobody")
        if may_change:
            await ask("create_topic", name=f"made-{mode}")
            assert (await ask("describe_topic", topic=f"made-{mode}"))["topic"]["partitions"] > 0
            await ask("delete_topic", topic=f"made-{mode}")
        else:
            try:
                await ask("delete_topic", topic="orders")
                raise AssertionError("a topic was deleted")
            except MCPError as error:
                assert "operator has not allowed" in str(error), error
        return client.protocol_version


async def main(ottla, bootstrap, url, unreachable):
    words = ["mcp", "--bootstrap-server", bootstrap, "--schema-registry", unreachable, "--connect", unreachable]
    for mode in ["auto", "legacy"]:
        for name, server, may_change in [
            ("http", f"{url}/mcp", False),
            ("streams", StdioServerParameters(command=ottla, args=words), False),
            ("streams, changes", StdioServerParameters(command=ottla, args=[*words, "--allow-changes"]), True),
        ]:
            version = await use(server, mode, may_change)
            print(f"ok      assistant over {name}, version {version}", flush=True)


asyncio.run(main(*sys.argv[1:]))
