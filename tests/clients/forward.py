#!/usr/bin/env python3
"""Forwards connections between loopback ports and Unix sockets, for a container without a network.

  forward.py FROM=TO.. [-- COMMAND..]

Each of FROM and TO is a port on 127.0.0.1, or the path of a socket. Once it listens, it runs the
command in its own place and forwards in a child. Without a command, it prints `listening`.
"""

import os
import socket
import sys
import threading


def endpoint(text):
    if text.isdigit():
        return socket.socket(), ("127.0.0.1", int(text))
    return socket.socket(socket.AF_UNIX), text


def copy(source, sink):
    try:
        while data := source.recv(65536):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)
    except OSError:
        pass


def forward(client, target):
    server, address = endpoint(target)
    with client, server:
        if server.connect_ex(address) == 0:
            back = threading.Thread(target=copy, args=(server, client))
            back.start()
            copy(client, server)
            back.join()


def serve(listener, target):
    while True:
        threading.Thread(target=forward, args=(listener.accept()[0], target)).start()


def main():
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    listeners, command = [], words[end + 1 :]
    for source, target in (word.split("=") for word in words[:end]):
        listener, address = endpoint(source)
        listener.bind(address)
        listener.listen()
        listeners.append((listener, target))
    if not command:
        print("listening", flush=True)
    elif os.fork():
        os.execvp(command[0], command)
    for listener, target in listeners:
        threading.Thread(target=serve, args=(listener, target)).start()


main()
