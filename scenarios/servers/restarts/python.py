"""Writes each value in another process, and reads it in another interpreter."""

import asyncio
import re
from concurrent.futures import InterpreterPoolExecutor, ProcessPoolExecutor
from functools import partial
from pathlib import Path


async def handle(processes, interpreters, reader, writer):
    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    method, key, _ = head.split(maxsplit=2)
    file = Path(f"/data{key}")
    run = asyncio.get_running_loop().run_in_executor
    if method == "PUT":
        length = int(re.search(r"Content-Length: (\d+)", head)[1])
        await run(processes, file.write_bytes, await reader.readexactly(length))
    writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + await run(interpreters, file.read_bytes))
    writer.close()


async def main():
    with ProcessPoolExecutor() as processes, InterpreterPoolExecutor() as interpreters:
        server = await asyncio.start_server(partial(handle, processes, interpreters), port=8080)
        print("listening")
        await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
