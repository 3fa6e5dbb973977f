"""Writes the archives, npm packages and wheels of ops/package, and the files that list them."""

from __future__ import annotations

import argparse
import base64
import hashlib
import io
import json
import re
import string
import sys
import tarfile
import time
import zipfile
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parent.parent
LICENSE = "Apache-2.0"


@dataclass(frozen=True)
class Target:
    """A platform's names in the registries, and the header of its binaries."""

    npm_os: str
    npm_cpu: str
    wheel_tag: str
    header: bytes

    @property
    def npm_suffix(self) -> str:
        """The end of the npm package's name, which launcher.cjs computes too."""
        return f"{self.npm_os.replace('win32', 'windows')}-{self.npm_cpu}"


TARGETS = {
    "linux-x86_64": Target("linux", "x64", "manylinux_{}_x86_64", rb"\x7fELF.{14}\x3e\0"),
    "linux-aarch64": Target("linux", "arm64", "manylinux_{}_aarch64", rb"\x7fELF.{14}\xb7\0"),
    "macos-aarch64": Target("darwin", "arm64", "macosx_{}_arm64", rb"\xcf\xfa\xed\xfe\x0c"),
    "macos-x86_64": Target("darwin", "x64", "macosx_{}_x86_64", rb"\xcf\xfa\xed\xfe\x07"),
    "windows-x86_64": Target("win32", "x64", "win_amd64", rb"MZ.{62,1024}PE\0\0\x64\x86"),
}


@dataclass(frozen=True)
class Release:
    """The metadata that all packages share. The repository's URL may be empty."""

    name: str
    version: str
    summary: str
    repository: str
    folder: Path


@dataclass(frozen=True)
class File:
    """The content and permissions of a file in a package."""

    data: bytes
    mode: int = 0o644


Files = dict[str, File]


def under(folder: str, files: Files) -> Files:
    return {f"{folder}/{name}": file for name, file in files.items()}


def documents(*names: str) -> Files:
    return {name: File((CHECKOUT / name).read_bytes()) for name in names}


def write_tar(path: Path, files: Files) -> None:
    with tarfile.open(path, "w:gz", compresslevel=6) as archive:
        for name, file in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(file.data), file.mode, int(time.time())
            archive.addfile(entry, io.BytesIO(file.data))


def write_zip(path: Path, files: Files) -> None:
    with zipfile.ZipFile(path, "w") as archive:
        for name, file in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (0o100000 | file.mode) << 16
            archive.writestr(entry, file.data, zipfile.ZIP_DEFLATED)


def write_archive(release: Release, target: str, minimum: str, binaries: Files) -> None:
    name = f"nexus-{release.version}-{target}"
    if target.startswith("linux"):
        name += f"-glibc{minimum}"
    files = under(name, binaries | documents("README.md", "LICENSE"))
    if target.startswith("windows"):
        write_zip(release.folder / f"{name}.zip", files)
    else:
        write_tar(release.folder / f"{name}.tar.gz", files)


def write_npm(release: Release, name: str, fields: dict[str, object], files: Files) -> None:
    manifest = {"name": name, "version": release.version, "license": LICENSE, **fields}
    if release.repository:
        # npm rejects a package whose provenance names another repository.
        manifest["repository"] = {"type": "git", "url": f"git+{release.repository}.git"}
    files = files | {"package.json": File(json.dumps(manifest, indent=2).encode())}
    path = release.folder / f"{name}-{release.version}.tgz"
    write_tar(path, under("package", files | documents("LICENSE")))


def write_npm_binaries(release: Release, target: Target, binaries: Files) -> None:
    fields: dict[str, object] = {
        "description": f"The binaries of {release.name} for {target.npm_suffix}",
        "os": [target.npm_os],
        "cpu": [target.npm_cpu],
        "files": ["bin"],
    }
    if target.npm_os == "linux":
        fields["libc"] = ["glibc"]
    write_npm(release, f"{release.name}-{target.npm_suffix}", fields, under("bin", binaries))


def write_npm_launcher(release: Release) -> None:
    """Writes the package that users install. npm adds only their platform's dependency."""
    commands = {command: f"bin/{command}.js" for command in ("nexus", "nexus-client")}
    fields: dict[str, object] = {
        "description": release.summary,
        "bin": commands,
        "optionalDependencies": {
            f"{release.name}-{target.npm_suffix}": release.version for target in TARGETS.values()
        },
    }
    launchers = dict.fromkeys(commands.values(), File((HERE / "launcher.cjs").read_bytes(), 0o755))
    write_npm(release, release.name, fields, launchers | documents("README.md"))


def write_wheel(release: Release, target: Target, minimum: str, binaries: Files) -> None:
    stem = f"{release.name.replace('-', '_')}-{release.version}"
    tag = "py3-none-" + target.wheel_tag.format(minimum.replace(".", "_"))
    metadata = (
        f"Metadata-Version: 2.1\nName: {release.name}\nVersion: {release.version}\n"
        f"Summary: {release.summary}\nLicense: {LICENSE}\n"
        + (f"Project-URL: Repository, {release.repository}\n" if release.repository else "")
        + "Description-Content-Type: text/markdown\n\n"
    ).encode() + (CHECKOUT / "README.md").read_bytes()
    wheel = f"Wheel-Version: 1.0\nGenerator: ops/package\nRoot-Is-Purelib: false\nTag: {tag}\n"
    info = {"METADATA": File(metadata), "WHEEL": File(wheel.encode())} | documents("LICENSE")
    files = under(f"{stem}.data/scripts", binaries) | under(f"{stem}.dist-info", info)
    lines = ""
    for name, file in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(file.data).digest()).decode()
        lines += f"{name},sha256={digest.rstrip('=')},{len(file.data)}\n"
    record = f"{stem}.dist-info/RECORD"
    files[record] = File(f"{lines}{record},,\n".encode())
    write_zip(release.folder / f"{stem}-{tag}.whl", files)


def write_packages(release: Release, target: str, minimum: str, folder: Path) -> None:
    binaries = {path.name: File(path.read_bytes(), 0o755) for path in sorted(folder.iterdir())}
    for name, file in binaries.items():
        if not re.match(TARGETS[target].header, file.data, re.DOTALL):
            sys.exit(f"{name} is not a binary for {target}: check --from and --target")
    write_archive(release, target, minimum, binaries)
    write_npm_binaries(release, TARGETS[target], binaries)
    write_npm_launcher(release)
    write_wheel(release, TARGETS[target], minimum, binaries)


def formula_downloads(url: str, checksums: dict[str, str]) -> str:
    """Returns a block for each of Homebrew's platforms that has an archive."""
    text = ""
    for system in ("macos", "linux"):
        blocks = ""
        for processor, condition in (("aarch64", "on_arm"), ("x86_64", "on_intel")):
            names = [it for it in checksums if f"-{system}-{processor}" in it]
            if names:
                blocks += (
                    f'    {condition} do\n      url "{url}/{names[0]}"\n'
                    f'      sha256 "{checksums[names[0]]}"\n    end\n'
                )
        if blocks:
            text += f"\n  on_{system} do\n{blocks}  end\n"
    return text


def write_index(release: Release) -> None:
    """Writes install.sh, SHA256SUMS and the formula, for this version's packages in the folder."""
    url = release.repository and f"{release.repository}/releases/download/v{release.version}"
    script = (HERE / "install.sh").read_text().replace('RELEASE_URL=""', f'RELEASE_URL="{url}"')
    (release.folder / "install.sh").write_text(script)
    listed = rf"install\.sh|nexus.*[-_]{re.escape(release.version)}([-_].*|\.tgz)"
    checksums = {
        path.name: hashlib.sha256(path.read_bytes()).hexdigest()
        for path in sorted(release.folder.iterdir())
        if path.is_file() and re.fullmatch(listed, path.name)
    }
    lines = "".join(f"{checksum}  {name}\n" for name, checksum in checksums.items())
    (release.folder / "SHA256SUMS").write_text(lines)
    formula = release.folder / f"{release.name}.rb"
    downloads = formula_downloads(url, checksums)
    if url and downloads:
        template = string.Template((HERE / "formula.rb.in").read_text())
        formula.write_text(template.substitute(vars(release), downloads=downloads))
    else:
        # The formula of an earlier run would have outdated checksums.
        formula.unlink(missing_ok=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ("--name", "--version", "--summary", "--repository"):
        parser.add_argument(option, required=True)
    parser.add_argument("--to", type=Path, required=True)
    parser.add_argument("--target", choices=TARGETS, help="without it, write only the index")
    parser.add_argument("--minimum", default="", help="the oldest version of glibc or macOS")
    parser.add_argument("--binaries", type=Path)
    args = parser.parse_args()
    release = Release(args.name, args.version, args.summary, args.repository, args.to)
    if args.target:
        write_packages(release, args.target, args.minimum, args.binaries)
    write_index(release)


if __name__ == "__main__":
    main()
