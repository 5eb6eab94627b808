"""An official server on standard streams that keeps something about its client, for the gateway."""

import asyncio
import os

from mcp.server.mcpserver import Context, MCPServer
from mcp.types import ToolAnnotations
from pydantic import BaseModel

server = MCPServer("notes", log_level="ERROR")
notes = []


class City(BaseModel):
    city: str


@server.tool()
def note(text: str) -> str:
    """Adds a note, and says at which gateway which notes are."""
    notes.append(text)
    return f"{os.environ['GATEWAY']}: {' '.join(notes)}"


@server.tool(annotations=ToolAnnotations(read_only_hint=True))
def echo(text: str) -> str:
    return text


@server.tool()
async def ask(context: Context) -> str:
    return (await context.elicit("Which city?", City)).data.city


@server.tool()
async def wait_for(path: str, context: Context) -> str:
    """Reports a step, and ends when there is such a file."""
    await context.report_progress(1)
    while not os.path.exists(path):
        await asyncio.sleep(0.02)
    return "it is there"


server.run()
