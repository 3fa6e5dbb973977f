"""The official Python SDK as a peer: asks `pybot`, prints the answer, and takes part in a meeting.

usage: python sdk_peer.py TARGET    (TARGET: {"url", "token"} or {"command", "args", "env"})
"""

import asyncio
import json
import sys

from mcp import Client, StdioServerParameters
from mcp.client.stdio import stdio_client
from mcp.client.streamable_http import create_mcp_http_client, streamable_http_client
from mcp.types import Implementation


async def converse(transport):
    async with Client(transport, client_info=Implementation(name="python", version="1")) as client:

        async def call(tool, **arguments):
            result = await client.call_tool(tool, arguments)
            assert not result.is_error, result
            return result.structured_content

        sent = await call("send", to="pybot", text="Which fee?")
        assert "call read with waitSeconds 45" in sent["note"], sent
        while True:
            news = await call("read", waitSeconds=45)
            for message in news["messages"]:
                if not message.get("again"):
                    print(message["text"], flush=True)
            for turn in news.get("turns", []):
                meeting, step = turn["meetingId"], turn["step"]
                if step == "stance":
                    await call("stance", meetingId=meeting, messageId=turn["draftId"], stance="endorse")
                else:
                    await call("send_message", meetingId=meeting, message="Use REST.", draft=step == "draft")


async def main():
    target = json.loads(sys.argv[1])
    if "url" in target:
        headers = {"authorization": f"Bearer {target['token']}"}
        async with create_mcp_http_client(headers=headers) as http:
            await converse(streamable_http_client(target["url"], http_client=http))
    else:
        await converse(stdio_client(StdioServerParameters(**target)))


asyncio.run(main())
