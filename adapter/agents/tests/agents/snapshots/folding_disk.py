"""Mounts a folder so that it ignores letter case and lists names decomposed, as HFS+ does."""

import os
import sys
import unicodedata

import fusepy

STORE, MOUNT_POINT = sys.argv[1:]


def decomposed(name):
    return unicodedata.normalize("NFD", name)


def stored(path):
    found = STORE
    for part in decomposed(path).split("/")[1:]:
        if not os.path.lexists(f"{found}/{part}"):
            part = next((name for name in os.listdir(found) if name.lower() == part.lower()), part)
        found = f"{found}/{part}"
    return found


def on_path(call):
    return lambda _, path, *arguments: call(stored(path), *arguments)


def fields(record, prefix):
    return {name: getattr(record, name) for name in dir(record) if name.startswith(prefix)}


class Disk(fusepy.Operations):
    chmod = on_path(os.chmod)
    mkdir = on_path(os.mkdir)
    open = on_path(os.open)
    readlink = on_path(os.readlink)
    rmdir = on_path(os.rmdir)
    unlink = on_path(os.unlink)
    utimens = on_path(os.utime)
    create = on_path(lambda path, mode: os.open(path, os.O_RDWR | os.O_CREAT, mode))
    getattr = on_path(lambda path, _: fields(os.lstat(path), "st_"))
    link = on_path(lambda path, old: os.link(stored(old), path, follow_symlinks=False))
    readdir = on_path(lambda path, _: [".", "..", *os.listdir(path)])
    statfs = on_path(lambda path: fields(os.statvfs(path), "f_"))
    symlink = on_path(lambda path, target: os.symlink(target, path))
    truncate = on_path(lambda path, length, *_: os.truncate(path, length))

    def init(self, _):
        print("mounted", flush=True)

    def read(self, _, size, offset, handle):
        return os.pread(handle, size, offset)

    def write(self, _, data, offset, handle):
        return os.pwrite(handle, data, offset)

    def release(self, _, handle):
        os.close(handle)

    def rename(self, old, new):
        replaced = stored(new)
        os.rename(stored(old), replaced)
        os.rename(replaced, f"{os.path.dirname(replaced)}/{decomposed(os.path.basename(new))}")


# The kernel takes each spelling for another file, so it must cache none.
fusepy.FUSE(Disk(), MOUNT_POINT, foreground=True, nothreads=True, use_ino=True,
            attr_timeout=0, entry_timeout=0)
