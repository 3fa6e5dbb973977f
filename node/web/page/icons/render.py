#!/usr/bin/env python3
"""Draws the PNG icons from ../icon.svg. Run it after changing that file.

It knows only the shapes in that file: a rounded square, and in white one polyline and circles.
"""

import math
import re
import struct
import zlib
from itertools import pairwise
from pathlib import Path
from xml.etree import ElementTree

FOLDER = Path(__file__).parent
# The name, the size in pixels, and whether the system rounds the corners itself.
ICONS = [
    ("icon-192.png", 192, False),
    ("icon-512.png", 512, False),
    ("maskable-512.png", 512, True),
    ("apple-touch-icon.png", 180, True),
]


def strokes(svg):
    """Returns the white shapes as line segments with round ends: start, end and radius."""
    path = svg.find(".//{*}path")
    points, x, y = [], 0, 0
    for command, values in re.findall(r"([A-Za-z])([^A-Za-z]*)", path.get("d")):
        numbers = [float(number) for number in values.split()]
        if command == "M":
            x, y = numbers
        elif command == "V":
            (y,) = numbers
        elif command == "l":
            x, y = x + numbers[0], y + numbers[1]
        else:
            raise SystemExit(f"unknown path command {command}")
        points.append(complex(x, y))
    found = [(a, b, float(path.get("stroke-width")) / 2) for a, b in pairwise(points)]
    for circle in svg.iterfind(".//{*}circle"):
        centre = complex(float(circle.get("cx")), float(circle.get("cy")))
        found.append((centre, centre, float(circle.get("r"))))
    return found


def distance(point, start, end, radius):
    """Returns the distance from the edge of a stroke; negative inside."""
    along = 0 if start == end else min(1, max(0, ((point - start) / (end - start)).real))
    return abs(point - start - along * (end - start)) - radius


def draw(svg, size, is_full):
    """Returns the RGBA rows, each after its PNG filter byte."""
    square, shapes = svg.find("{*}rect"), strokes(svg)
    side, corner = float(square.get("width")), float(square.get("rx"))
    colour, scale = bytes.fromhex(square.get("fill")[1:]), size / side

    def coverage(outside):
        return min(1, max(0, 0.5 - outside * scale))

    rows = bytearray()
    for row in range(size):
        rows.append(0)
        for column in range(size):
            x, y = (column + 0.5) / scale, (row + 0.5) / scale
            white = coverage(min(distance(complex(x, y), *shape) for shape in shapes))
            beyond = [max(0, abs(it - side / 2) - (side / 2 - corner)) for it in (x, y)]
            alpha = 1 if is_full else coverage(math.hypot(*beyond) - corner)
            rows.extend(round(part + (255 - part) * white) for part in colour)
            rows.append(round(255 * alpha))
    return rows


def chunk(kind, data):
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


def main():
    svg = ElementTree.parse(FOLDER.parent / "icon.svg").getroot()
    for name, size, is_full in ICONS:
        header = chunk(b"IHDR", struct.pack(">IIBBBBB", size, size, 8, 6, 0, 0, 0))
        pixels = chunk(b"IDAT", zlib.compress(draw(svg, size, is_full), 9))
        (FOLDER / name).write_bytes(b"\x89PNG\r\n\x1a\n" + header + pixels + chunk(b"IEND", b""))


if __name__ == "__main__":
    main()
