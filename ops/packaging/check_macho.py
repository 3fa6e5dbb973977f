"""Checks macOS binaries for faults that would otherwise appear only when a Mac starts them.

A cross build links against stubs, so the linker cannot tell whether a framework has a symbol.
"""

from __future__ import annotations

import argparse
import hashlib
import plistlib
import re
import struct
import sys
from collections.abc import Iterator
from pathlib import Path

MAGIC, MH_EXECUTE, MH_TWOLEVEL, MH_PIE = b"\xcf\xfa\xed\xfe", 2, 0x80, 0x200000
HEADER_BYTES, SIGNATURE_COMMAND_BYTES = 32, 16
LC_SYMTAB, LC_SEGMENT, LC_UUID, LC_CODE_SIGNATURE, LC_BUILD_VERSION = 0x2, 0x19, 0x1B, 0x1D, 0x32
LC_LOAD_DYLIB, LC_LOAD_WEAK_DYLIB = 0xC, 0x80000018
PLATFORM_MACOS, UNDEFINED_EXTERNAL, WEAK_REFERENCE = 1, 0x1, 0x40
SIGNATURE_MAGIC, CODE_DIRECTORY_MAGIC = 0xFADE0CC0, 0xFADE0C02
HASHES = {1: "sha1", 2: "sha256"}
PROCESSORS = {"aarch64": 0x100000C, "x86_64": 0x1000007}


def framework(name: str, version: str = "A") -> str:
    return f"/System/Library/Frameworks/{name}.framework/Versions/{version}/{name}"


# The allowed libraries, each with the prefixes of its symbols. For a library without prefixes, the
# linker has the real list of symbols.
LIBRARIES = {
    "/usr/lib/libSystem.B.dylib": "",
    "/usr/lib/libc++.1.dylib": "",
    "/usr/lib/libiconv.2.dylib": "",
    "/usr/lib/libcharset.1.dylib": "",
    "/usr/lib/libobjc.A.dylib": "_(objc|object|class|sel|method|ivar|protocol)_",
    framework("CoreFoundation"): "_+k?CF",
    framework("Foundation", "C"): "_NS",
    framework("IOKit"): "_k?IO",
    framework("Security"): "_k?(Sec|SSL|CMS|Authorization)",
    framework("SystemConfiguration"): "_k?SC",
}

# Zig has the symbols of the newest macOS, so a C library's configure script can find functions that
# macOS 12 lacks. This list is not complete.
NEWER_SYMBOLS = (
    "_(mkfifoat|mknodat|freadlink|strchrnul|pipe2|dup3|os_sync_.*|malloc_type_.*"
    "|posix_spawn_file_actions_addf?chdir)"
)


class MachO:
    """A 64-bit Mach-O file for one processor."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.cpu, self.kind, count, self.flags = self.read("<I4xII4xI", 4)
        self.commands: list[tuple[int, int]] = []
        self.commands_end = HEADER_BYTES
        for _ in range(count):
            kind, size = self.read("<II", self.commands_end)
            self.commands.append((kind, self.commands_end + 8))
            self.commands_end += size

    def read(self, layout: str, offset: int) -> tuple[int, ...]:
        return struct.unpack_from(layout, self.data, offset)

    def text(self, offset: int) -> str:
        return self.data[offset : self.data.index(0, offset)].decode()

    def find(self, *kinds: int) -> list[int]:
        """Returns the offsets of the fields of matching load commands."""
        return [offset for kind, offset in self.commands if kind in kinds]

    def libraries(self) -> list[str]:
        commands = self.find(LC_LOAD_DYLIB, LC_LOAD_WEAK_DYLIB)
        return [self.text(at - 8 + self.read("<I", at)[0]) for at in commands]

    def text_sections(self) -> dict[str, slice]:
        """Returns the position in the file of each section of the __TEXT segment."""
        sections = {}
        for segment in self.find(LC_SEGMENT):
            if self.text(segment) == "__TEXT":
                for index in range(self.read("<I", segment + 56)[0]):
                    at = segment + 64 + 80 * index
                    size, offset = self.read("<QI", at + 40)
                    sections[self.text(at)[:16]] = slice(offset, offset + size)
        return sections

    def imports(self) -> Iterator[tuple[str, str | None, bool]]:
        """Yields each imported symbol, its library, and whether the symbol may be missing."""
        libraries = dict(enumerate(self.libraries(), start=1))
        for command in self.find(LC_SYMTAB):
            table, count, names = self.read("<III", command)
            for index in range(count):
                name, kind, flags = self.read("<IBxH", table + 16 * index)
                if kind == UNDEFINED_EXTERNAL:
                    is_weak = bool(flags & WEAK_REFERENCE)
                    yield self.text(names + name), libraries.get(flags >> 8), is_weak


def check_header(binary: MachO, processor: str, minimum: str) -> Iterator[str]:
    if (binary.cpu, binary.kind) != (PROCESSORS[processor], MH_EXECUTE):
        yield f"is not an executable for {processor}"
    if not binary.flags & MH_PIE:
        yield "is not position-independent"
    if not binary.flags & MH_TWOLEVEL:
        yield "does not bind its symbols to libraries"
    if not binary.find(LC_UUID):
        yield "has no UUID, which the Local Network permission needs"
    builds = [binary.read("<IxBH", at) for at in binary.find(LC_BUILD_VERSION)]
    versions = [(major, minor) for system, minor, major in builds if system == PLATFORM_MACOS]
    if not versions or versions[0] > tuple(map(int, minimum.split("."))):
        yield f"is not built for macOS {minimum}: set MACOSX_DEPLOYMENT_TARGET={minimum}"


def check_imports(binary: MachO) -> Iterator[str]:
    libraries = binary.libraries()
    for library in sorted(set(libraries)):
        if library not in LIBRARIES:
            yield f"loads {library}: if every Mac has it, add it to LIBRARIES in {__file__}"
        if libraries.count(library) > 1:
            yield f"loads {library} twice, which macOS 26 refuses"
    imports = list(binary.imports())
    if not imports:
        yield "has no table of imports"
    for symbol, source, is_weak in imports:
        if source is None:
            yield f"imports {symbol} without naming a library"
        elif not re.match(LIBRARIES.get(source, ""), symbol):
            yield f"imports {symbol} from {source}: fix the stubs in ops/packaging/macos"
        elif not is_weak and re.fullmatch(NEWER_SYMBOLS, symbol):
            yield f"imports {symbol}, which older versions of macOS lack"


def covers_file(binary: MachO, directory: int, signature: int) -> bool:
    """Compares the page hashes of a code directory with all bytes before the signature."""
    hashes, count, limit, size, kind, page_bits = binary.read(">I8xIIBBxB", directory + 16)
    page = 1 << page_bits
    expected = b"".join(
        hashlib.new(HASHES[kind], binary.data[at : min(at + page, limit)]).digest()
        for at in range(0, limit, page)
    )
    start = directory + hashes
    return limit == signature and binary.data[start : start + count * size] == expected


def check_signature(binary: MachO) -> Iterator[str]:
    if commands := binary.find(LC_CODE_SIGNATURE):
        (start,) = binary.read("<I", commands[0])
        magic, count = binary.read(">I4xI", start)
        blobs = [start + binary.read(">I", start + 16 + 8 * index)[0] for index in range(count)]
        directories = [at for at in blobs if binary.read(">I", at)[0] == CODE_DIRECTORY_MAGIC]
        matches = [covers_file(binary, at, start) for at in directories]
        if magic != SIGNATURE_MAGIC or not matches or not all(matches):
            yield "has an invalid signature: do not strip or edit the file after signing it"
    elif binary.cpu == PROCESSORS["aarch64"]:
        yield "has no signature, which Apple silicon requires"
    else:
        # Installers run codesign, which would silently overwrite the first instructions.
        code = min(section.start for section in binary.text_sections().values())
        if code - binary.commands_end < SIGNATURE_COMMAND_BYTES:
            yield "has no room for a signature: link with -headerpad"


def check_node(binary: MachO) -> Iterator[str]:
    section = binary.text_sections().get("__info_plist")
    plist = plistlib.loads(binary.data[section].rstrip(b"\0")) if section else {}
    for key in ("CFBundleIdentifier", "NSLocalNetworkUsageDescription"):
        if key not in plist:
            yield f"has no {key} in __TEXT,__info_plist"
    # RocksDB compiles one of these error messages, depending on HAVE_FULLFSYNC.
    if b"while fcntl(F_FULLFSYNC)" not in binary.data or b"While fdatasync" in binary.data:
        yield "could lose acknowledged writes: compile RocksDB with -DHAVE_FULLFSYNC"


def check(path: Path, processor: str, minimum: str) -> Iterator[str]:
    """Yields the problems of one file."""
    data = path.read_bytes()
    if not data.startswith(MAGIC):
        yield "is not a 64-bit Mach-O file"
        return
    try:
        binary = MachO(data)
        yield from check_header(binary, processor, minimum)
        yield from check_imports(binary)
        yield from check_signature(binary)
        if path.name == "nexus":
            yield from check_node(binary)
    except (struct.error, KeyError, ValueError) as error:
        yield f"is damaged: {error}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("processor", choices=PROCESSORS)
    parser.add_argument("minimum", help="the oldest version of macOS, such as 12.0")
    parser.add_argument("files", type=Path, nargs="+")
    args = parser.parse_args()
    problems = [
        f"{path.name} {problem}"
        for path in args.files
        for problem in check(path, args.processor, args.minimum)
    ]
    if problems:
        sys.exit("\n".join(problems))
    for path in args.files:
        binary = MachO(path.read_bytes())
        names = ", ".join(Path(library).name for library in binary.libraries())
        print(f"Checked {path.name}: {len(list(binary.imports()))} imports from {names}")


if __name__ == "__main__":
    main()
