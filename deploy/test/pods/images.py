# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0

"""The container images of the test node. They are packed from files of this machine, and never pulled."""

import dataclasses
import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from tools import ROOT, Object, example

KAFKA_VERSION = "4.1.1"
# The library with which Strimzi's brokers read Secrets.
SECRETS_PROVIDER = "io.strimzi:kafka-kubernetes-config-provider:1.2.2"
PODCLIENT = ROOT / "bin/test/podclient"

TOOLS = "localhost/tools:1"
# The name in the chart's examples, and another name for the same image, with which a test makes an update.
TIERGATE = re.findall(r"^image: (.*)$", example("gateway"), re.MULTILINE)[0]
TIERGATE_UPDATE = "registry.example.com/tiergate:update"


@dataclasses.dataclass
class Layer:
    """A root file system, and the images that consist of it."""

    # The file or directory of this machine, by its path in the image.
    files: dict[str, Path]
    # The config of each image, by its name.
    images: dict[str, Object]
    # Symbolic links, by their path.
    links: dict[str, str] = dataclasses.field(default_factory=dict)
    # Directories in which every user may write.
    writable: tuple[str, ...] = ()


def jars(what: str) -> Path:
    """The directory with the jars of a Kafka version or a library. The first call downloads them."""
    return Path(json.loads(subprocess.run([PODCLIENT, "jars", what], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout))


def download() -> None:
    """Gets what layers() needs from the network, which the node cannot reach."""
    jars(KAFKA_VERSION)
    jars(SECRETS_PROVIDER)


def program(name: str) -> Path:
    found = shutil.which(name)
    if not found:
        raise RuntimeError(f"{name} is not in PATH")
    return Path(found).resolve()


def libraries(*programs: Path) -> dict[str, Path]:
    """The shared libraries that the programs load, by their path."""
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout  # it fails for static programs
    return {os.path.normpath(path): Path(path) for path in re.findall(r"(/\S+) \(0x", listed)}


def with_shell(layer: Layer) -> Layer:
    busybox = program("busybox")
    commands = subprocess.run([busybox, "--list"], capture_output=True, text=True, check=True).stdout.split()
    layer.files |= {"/bin/busybox": busybox} | libraries(busybox)
    layer.links |= {f"/bin/{name}": "busybox" for name in commands if name != "busybox"}
    return layer


def java_runtime(java: Path) -> dict[str, Path]:
    """The files of a JDK that a broker needs, at their own paths, since the program finds its libraries by them."""
    home = java.parents[1]
    files = {str(path): path for path in (java, home / "lib", home / "conf")}
    needed = libraries(java, home / "lib/server/libjvm.so", home / "lib/libzip.so", home / "lib/libnio.so")
    return files | {path: source for path, source in needed.items() if not Path(path).is_relative_to(home)}


def tiergate_layer() -> Layer:
    """The root of `make image-root`, with the settings of deploy/Containerfile."""
    settings = dict(re.findall(r"^(USER|ENTRYPOINT|CMD) (.*)$", (ROOT / "deploy/Containerfile").read_text(), re.MULTILINE))
    config = {"User": settings["USER"], "Entrypoint": json.loads(settings["ENTRYPOINT"]), "Cmd": json.loads(settings["CMD"])}
    root = ROOT / os.environ["IMAGE_ROOT"]
    return Layer({f"/{path.name}": path for path in root.iterdir()}, {TIERGATE: config, TIERGATE_UPDATE: config})


def kafka_layer() -> Layer:
    """Kafka's jars, in one image with the user of Apache's image and one with that of Strimzi's. The manifests have the commands."""
    java = program("java")
    files = java_runtime(java) | {"/opt/kafka/libs": jars(KAFKA_VERSION), "/opt/kafka/provider": jars(SECRETS_PROVIDER)}
    env = [f"PATH=/bin:{java.parent}"]
    images = {"localhost/kafka:apache": {"User": "1000:1000", "Env": env}, "localhost/kafka:strimzi": {"User": "1001", "Env": env}}
    return with_shell(Layer(files, images, writable=("/tmp", "/opt/kafka/config", "/etc/kafka/docker")))


def layers() -> list[Layer]:
    tools = Layer({"/bin/podclient": PODCLIENT}, {TOOLS: {"User": "65532", "Env": ["PATH=/bin"], "Cmd": ["sleep", "2147483647"]}})
    return [with_shell(tools), tiergate_layer(), kafka_layer()]


def write_root(layer: Layer, file: Path) -> None:
    """Writes the layer as a tar file. Symbolic links of this machine are followed, since their targets are not in the image."""
    with tarfile.open(file, "w", dereference=True) as root:
        for path, source in layer.files.items():
            for found in [source, *source.rglob("*")]:
                if found.exists() and found.name != "src.zip":
                    root.add(found, str(path / found.relative_to(source)), recursive=False)
        for path, target in layer.links.items():
            link = tarfile.TarInfo(path.lstrip("/"))
            link.type = tarfile.SYMTYPE
            link.linkname = target
            root.addfile(link)
        for path in layer.writable:
            directory = tarfile.TarInfo(path.lstrip("/"))
            directory.type = tarfile.DIRTYPE
            directory.mode = 0o1777
            root.addfile(directory)


def load(layer: Layer, scratch: Path) -> None:
    """Imports the layer's images into containerd, in the format of `docker save`."""
    with tempfile.TemporaryDirectory(dir=scratch) as directory:
        root = Path(directory, "root.tar")
        write_root(layer, root)
        common = {
            "os": "linux",
            "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(root.read_bytes()).hexdigest()}"]},
        }
        documents: dict[str, object] = {f"{i}.json": common | {"config": config} for i, config in enumerate(layer.images.values())}
        documents["manifest.json"] = [
            {"Config": f"{i}.json", "RepoTags": [name], "Layers": [root.name]} for i, name in enumerate(layer.images)
        ]
        archive = Path(directory, "images.tar")
        with tarfile.open(archive, "w") as images:
            images.add(root, root.name)
            for name, document in documents.items():
                content = json.dumps(document).encode()
                header = tarfile.TarInfo(name)
                header.size = len(content)
                images.addfile(header, io.BytesIO(content))
        subprocess.run(["ctr", "--namespace", "k8s.io", "images", "import", archive], stdout=subprocess.DEVNULL, check=True)
