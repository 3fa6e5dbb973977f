"""A LangChain agent with default settings, whose adapters start `nexus mcp` for each call.

usage: python ask_with_langchain.py SERVER    (SERVER: {"command", "args", "env"})
"""

import asyncio
import json
import sys

from langchain.agents import create_agent
from langchain_mcp_adapters.client import MultiServerMCPClient


async def main():
    client = MultiServerMCPClient({"nexus": {"transport": "stdio", **json.loads(sys.argv[1])}})
    agent = create_agent("openai:scripted", await client.get_tools())
    result = await agent.ainvoke({"messages": "Ask billing for the fee."})
    print(result["messages"][-1].text)


asyncio.run(main())
