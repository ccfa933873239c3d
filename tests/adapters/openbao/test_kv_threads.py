"""A restore's first comparisons run concurrently, in a process that has not decoded anything yet."""

import subprocess
import sys

#: A second thread decodes just after msgspec has begun to prepare the nested version type for the first.
PROGRAM = """
import sys, threading
from bao_backup.adapters.openbao.secrets.kv import ServerMetadata, KvV2Folder

folder = KvV2Folder.__new__(KvV2Folder)

def decode():
    print(folder._decode("", {"current_version": 1, "versions": {}}, ServerMetadata).current_version)

def interrupt(frame, event, _):
    if event == "call" and frame.f_code.co_name == "get_class_annotations":
        if ServerMetadata not in frame.f_locals.values():
            other = threading.Thread(target=decode)
            other.start()
            other.join()

sys.setprofile(interrupt)
decode()
"""


def test_two_threads_decode_their_first_kv_metadata_at_once_without_a_crash():
    """With msgspec before 0.23, this causes a segmentation fault."""
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "1\n1\n", "")
