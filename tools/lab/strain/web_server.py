"""A web server for the instances of one service on one host: web_server.py FAULT_FILE PORT...

While the file exists, it holds `fails`, or the milliseconds by which each answer is late.
"""

from __future__ import annotations

import contextlib
import select
import socket
import sys
import time


def read_fault(path: str) -> str:
    try:
        with open(path) as file:
            return file.read()
    except FileNotFoundError:
        return ""


def main() -> None:
    fault_file, *ports = sys.argv[1:]
    poller = select.epoll()
    listeners: dict[int, socket.socket] = {}
    clients: dict[int, socket.socket] = {}
    # The time of each answer that is still to be sent.
    due: dict[socket.socket, float] = {}
    for port in ports:
        listener = socket.create_server(("0.0.0.0", int(port)), backlog=1_024)
        listeners[listener.fileno()] = listener
        poller.register(listener, select.EPOLLIN)
    print("listening", flush=True)
    while True:
        ready = poller.poll(0.05 if due else None)
        fault = read_fault(fault_file)
        for number, _ in ready:
            if number in listeners:
                client, _ = listeners[number].accept()
                clients[client.fileno()] = client
                poller.register(client, select.EPOLLIN)
            else:
                client = clients.pop(number)
                poller.unregister(client)
                due[client] = time.monotonic() + (int(fault) / 1000 if fault.isdigit() else 0)
        status = b"500 Failing" if fault == "fails" else b"200 OK"
        for client in [it for it, at in due.items() if at <= time.monotonic()]:
            del due[client]
            with client, contextlib.suppress(OSError):
                if client.recv(65_536):
                    client.send(
                        b"HTTP/1.1 %b\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status
                    )


if __name__ == "__main__":
    main()
