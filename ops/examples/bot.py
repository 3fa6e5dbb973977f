import asyncio
from typing import Any

from mcp import Client, StdioServerParameters
from mcp.client.stdio import stdio_client


async def main() -> None:
    server = StdioServerParameters(command="nexus", args=["mcp", "--id", "pybot"])
    async with Client(stdio_client(server)) as client:

        async def call(tool: str, **arguments: Any) -> Any:
            result = await client.call_tool(tool, arguments)
            if result.is_error:
                print(tool, "failed:", result.content)
                await asyncio.sleep(1)
            return result.structured_content or {}

        last = "none"
        while True:
            news = await call("read", waitSeconds=45, confirm=last)
            for message in news.get("messages", []):
                last = message["messageId"]
                if message.get("isQuestion"):
                    await call("reply", messageId=message["messageId"], text="It is 200.")
            for turn in news.get("turns", []):
                meeting, step = turn["meetingId"], turn["step"]
                if step == "stance":
                    draft = turn["draftId"]
                    await call("stance", meetingId=meeting, messageId=draft, stance="endorse")
                else:
                    text = "Use REST."
                    await call("send_message", meetingId=meeting, message=text, draft=step == "draft")


asyncio.run(main())
