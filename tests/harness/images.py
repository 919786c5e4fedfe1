"""Container images, made here from a root, in a file or served by a registry on loopback."""

import gzip
import hashlib
import http.server
import io
import json
import platform
import re
import subprocess
import tarfile
import threading
from pathlib import Path

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"
OWN = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]


def libraries(root, programs):
    """The libraries that programs of a root load, as paths inside, by its own loader."""
    found = set()
    for program in programs:
        command = ["chroot", root, "/usr/bin/env", "LD_TRACE_LOADED_OBJECTS=1", program]
        said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        found.update(re.findall(r"(/\S+\.so\S*) \(0x", said))
    return sorted(found)


def layer_of(root, paths):
    """A layer with these files and folders of a root, and all links on the way to them."""
    root, packed, done = Path(root), io.BytesIO(), set()
    with tarfile.open(fileobj=packed, mode="w") as tar:

        def add(path):
            place = Path("/")
            parts = list(Path(path).parts[1:])
            while parts:
                place /= parts.pop(0)
                real = root / place.relative_to("/")
                if place not in done:
                    done.add(place)
                    tar.add(real, str(place.relative_to("/")), recursive=not parts)
                if real.is_symlink():
                    target = Path(place.parent, real.readlink())
                    parts = [*Path(*_normal(target)).parts[1:], *parts]
                    place = Path("/")

        for path in paths:
            add(path)
    return packed.getvalue()


def _normal(path):
    parts = []
    for part in path.parts:
        if part == "..":
            parts.pop()
        else:
            parts.append(part)
    return parts


class Image:
    """An image of some layers."""

    def __init__(self, layers, processor=OWN):
        self.blobs = {}
        config = self.put(json.dumps({"architecture": processor, "os": "linux"}).encode())
        layers = [self.put(gzip.compress(layer, 1)) for layer in layers]
        media = "application/vnd.oci.image.layer.v1.tar+gzip"
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": {"mediaType": "application/vnd.oci.image.config.v1+json", **config},
            "layers": [{"mediaType": media, **layer} for layer in layers],
        }
        self.layers = [layer["digest"] for layer in layers]
        platform_of = {"architecture": processor, "os": "linux"}
        entry = {"mediaType": MANIFEST, **self.put(json.dumps(manifest).encode()), "platform": platform_of}
        self.index = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": [entry]}).encode()

    def put(self, blob):
        digest = f"sha256:{hashlib.sha256(blob).hexdigest()}"
        self.blobs[digest] = blob
        return {"digest": digest, "size": len(blob)}

    def save(self, path):
        """An OCI archive."""
        files = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}', "index.json": self.index}
        files |= {digest.replace("sha256:", "blobs/sha256/"): blob for digest, blob in self.blobs.items()}
        with tarfile.open(path, "w") as tar:
            for name, content in files.items():
                entry = tarfile.TarInfo(name)
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
        return path


class Registry:
    """Serves images by their names, as in `library/postgres:17`."""

    def __init__(self, images, layer_bytes_max=None, has_ranges=True):
        """`layer_bytes_max` gives, for each answer with a layer in turn, the bytes after which its connection is cut."""
        self.images = images
        self.layer_bytes_max = iter(layer_bytes_max or ())
        self.has_ranges = has_ranges
        self.layer_bytes_sent = 0
        self.asked = []
        registry = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                registry.answer(self)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server.server_port}"

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def answer(self, request):
        self.asked.append(request.path)
        found = re.fullmatch(r"/v2/(.+)/(manifests|blobs)/(.+)", request.path)
        kind, body = "application/json", b"{}"
        if found:
            name, what, reference = found.groups()
            named = {tag: image for tag, image in self.images.items() if tag.startswith(f"{name}:")}
            image = named.get(f"{name}:{reference}")
            if what == "manifests" and image:
                kind, body = INDEX, image.index
            else:
                body = next((i.blobs[reference] for i in named.values() if reference in i.blobs), None)
                kind = MANIFEST if what == "manifests" else "application/octet-stream"
        if body is None:
            body = json.dumps({"errors": [{"code": "MANIFEST_UNKNOWN", "message": "manifest unknown"}]}).encode()
            request.send_response(404)
            kind = "application/json"
        elif self.has_ranges and (asked := re.fullmatch(r"bytes=(\d+)-", request.headers.get("Range", ""))):
            first = int(asked.group(1))
            request.send_response(206)
            request.send_header("Content-Range", f"bytes {first}-{len(body) - 1}/{len(body)}")
            body = body[first:]
        else:
            request.send_response(200)
        request.send_header("Content-Type", kind)
        request.send_header("Content-Length", str(len(body)))
        request.end_headers()
        if any(request.path.endswith(layer) for image in self.images.values() for layer in image.layers):
            sent = body[: next(self.layer_bytes_max, None)]
            request.close_connection = len(sent) < len(body)
            self.layer_bytes_sent += len(sent)
            body = sent
        request.wfile.write(body)
