"""An agent of the OpenAI Agents SDK with default settings: 5 seconds a call, and ten turns.

usage: python ask_with_openai_agents.py SERVER    (SERVER: {"command", "args", "env"})
"""

import asyncio
import json
import sys

from agents import Agent, Runner, set_default_openai_api, set_tracing_disabled
from agents.mcp import MCPServerStdio

# These two concern only the model, which is a script on this machine.
set_default_openai_api("chat_completions")
set_tracing_disabled(True)


async def main():
    async with MCPServerStdio(json.loads(sys.argv[1])) as server:
        agent = Agent(name="shop", model="scripted", mcp_servers=[server])
        result = await Runner.run(agent, "Ask billing for the fee.")
        print(result.final_output)


asyncio.run(main())
