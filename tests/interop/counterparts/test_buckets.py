"""MinIO and Ceph as the self-hosted S3 servers of docs/backup.md and docs/s3.md."""

import re
import shutil
import uuid

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import Process, responds

from .counterpart_case import CounterpartCase, Server, documented_flags

MINIO = conda_program("minio")
KEY, SECRET, REGION = "made-up-key", "made-up-secret", "eu-central-1"
# Random bytes do not compress, so this file exceeds the threshold of multipart uploads.
WRITE = "require('fs').writeFileSync('data', require('crypto').randomBytes(40 << 20));"
DIGEST = "require('crypto').hash('sha256', require('fs').readFileSync('data'))"
EMPTY_SHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"


class Minio(Server):
    def wait_ready(self):
        self.wait_until("MinIO to accept writes", lambda: responds(self.port, "/minio/health/cluster"))


class BucketTests(CounterpartCase):
    def check_recovery_and_backup(self, server):
        signature = ["--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", f"{KEY}:{SECRET}", "-H", f"x-amz-content-sha256: {EMPTY_SHA256}"]
        self.output_of("curl", "--fail-with-body", *signature, "-X", "PUT", f"{server.url}/heaps")
        environment = {
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_REGION": REGION,
            "AWS_ENDPOINT_URL": server.url,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        node, ana, ben = self.start_node_with_users(*documented_flags("docs/backup.md", "--s3-bucket"), environment=environment)
        digest = ana.result(WRITE + DIGEST, session="demo")
        server.restart()
        # Runs are refused until the node's next check of the bucket.
        probe = {"code": "1", "session": "demo"}
        node.wait_until("the node to use the bucket again", lambda: ben.request("/api/exec", probe).is_success)
        ben.result("var n = 42", session="demo")
        self.assertEqual(node.stop(), 0)
        shutil.rmtree(node.data)
        node.restart()
        self.assertEqual(ana.result(DIGEST, session="demo"), digest)
        self.assertEqual(ben.result("n", session="demo"), 42)

        admin = ["admin", "--directory-path", node.data]
        node.cli(*admin, "erase", "owner", "ana", "--yes")
        saved = node.cli(*admin, "backup", "save", "--into", "s3://heaps/backups")
        node.cli("admin", "backup", "verify", "s3://heaps/backups/" + re.search(r"backup-\d+\.mcpv8", saved)[0])

    def test_minio(self):
        environment = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off"}
        self.check_recovery_and_backup(self.enterContext(Minio(9000, MINIO, "server", "data", environment=environment)))

    def test_ceph(self):
        config = f"""[global]
            fsid = {uuid.uuid4()}
            mon_host = v2:127.0.0.1:3300
            public_addr = 127.0.0.1
            auth_cluster_required = none
            auth_service_required = none
            auth_client_required = none
            ms_mon_client_mode = crc
            run_dir = {self.directory}
            mon_data = {self.directory}/mon
            mon_data_avail_crit = 0
            osd_data = {self.directory}/osd
            osd_objectstore = memstore
            osd_pool_default_size = 1
            osd_pool_default_pg_num = 1
            osd_crush_chooseleaf_type = 0
        """
        flags = ["--conf", self.write("ceph.conf", config.rstrip() + "\n")]
        self.output_of("ceph-mon", *flags, "--id=a", "--mkfs")
        self.enterContext(Server(3300, "ceph-mon", *flags, "--id=a", "-d"))
        osd_id = str(uuid.uuid4())
        self.output_of("ceph", *flags, "osd", "new", osd_id)
        (self.directory / "osd").mkdir()
        self.output_of("ceph-osd", *flags, "--id=0", "--mkfs", "--osd-uuid", osd_id)
        self.enterContext(Process("ceph-osd", *flags, "--id=0", "-d"))
        user = ["--uid=node", "--display-name=node", f"--access-key={KEY}", f"--secret={SECRET}"]
        self.output_of("radosgw-admin", *flags, "user", "create", *user)
        self.check_recovery_and_backup(self.enterContext(Server(7480, "radosgw", *flags, "-d")))
