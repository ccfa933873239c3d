"""Restores one backup into one cluster, in two steps, so that a person can confirm between them.

`prove` reads the backup to its end before it contacts the server, checks the server, and proposes.
`carry_out` backs up the server's data, sends the same object, which is verified again on the way, and finds
out whether the server applied it. A snapshot is submitted at most once, whatever happens.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from types import TracebackType
from typing import ClassVar, Self

from msgspec.structs import replace

from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreRefusedError, RestoreSealedError, RestoreUnknownError
from bao_backup.core.errors.verification import StoredDiffersError
from bao_backup.core.restore.compatibility import slow_source
from bao_backup.core.restore.outcome import doubts, explain_refusal, next_steps
from bao_backup.core.restore.preconditions import absent_nodes
from bao_backup.core.restore.proposal import (
    CompletedRestore,
    Proposal,
    ends_sealed,
    seal_afterwards,
    unseal_with,
)
from bao_backup.core.restore.settings import RestoreSettings
from bao_backup.core.restore.standbys import (
    IF_ANY,
    IF_SEVERAL,
    forecast,
    namespace_of_servers,
    standbys_serve_reads,
)
from bao_backup.core.server.nodes import Leader, Node, StaleStandbys
from bao_backup.core.snapshot.blocks import BLOCK
from bao_backup.flows.catalog.hints import Advice
from bao_backup.flows.restore.compare import StoredSnapshot
from bao_backup.flows.restore.data_origin import EvidenceGatherer
from bao_backup.flows.restore.neighbours import Neighbours
from bao_backup.flows.restore.propose import propose
from bao_backup.flows.restore.safety_backup import SafetyBackup
from bao_backup.flows.restore.session import RestoreRetryPolicy, RestoreServer
from bao_backup.flows.restore.source import BackupSource
from bao_backup.flows.restore.standbys import Membership, find_every_node, find_stale, read_membership
from bao_backup.flows.restore.submit import Submission
from bao_backup.flows.restore.watch import RestoreFinding, watch_until_known
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.targets.failover import Copies
from bao_backup.ports import Bao, Store


class RestoreFlow:
    """One restore: `with RestoreFlow(...) as flow: flow.carry_out(flow.prove())`.

    Args:
        settings: the backup and the cluster.
        bao: the cluster that is overwritten.
        source: the store of `settings.source`, or the file `settings.choice.file`.
        safety: the store of `settings.safety`, where there is one.
        context: of the run. Its cancellation ends the run, after the submission with RestoreUnknownError.
        retry: how often and how long to try.
        signing_key: signs the safety backup.
        trusted: with any key here, only a backup that one of them signed is restored.
        copies: the backup as the lookup among several targets found it.
        lookup_warnings: those of that lookup, which adds more while the copies are read.
        advice: words the next steps.
    """

    #: The size of the blocks in which the sent data is compared with the verified data.
    block: ClassVar[int] = BLOCK

    def __init__(  # noqa: PLR0913 - all are named
        self,
        settings: RestoreSettings,
        *,
        bao: Bao,
        source: Readable,
        safety: Store | None,
        context: RunContext,
        retry: RestoreRetryPolicy | None = None,
        signing_key: SigningKey | None = None,
        trusted: Sequence[PublicKey] = (),
        copies: Copies | None = None,
        lookup_warnings: Sequence[str] = (),
        advice: Advice | None = None,
    ) -> None:
        self._settings = settings
        self._lookup_warnings = lookup_warnings
        self._context = context
        self._server = RestoreServer(bao, context, retry or RestoreRetryPolicy())
        self._safety = SafetyBackup(
            settings, safety, server=self._server, context=context, signing_key=signing_key
        )
        self._source = BackupSource(
            settings,
            source,
            context,
            trusted=trusted,
            signing_key=signing_key,
            copies=copies,
            advice=advice,
            block=self.block,
        )
        self._submission = Submission(settings, self._server, self._source, context)
        self._doing = f"restore {settings.namespace}/{settings.name}"
        self._started = context.clock.now()
        self._warnings: tuple[str, ...] = ()
        #: Of a cluster whose nodes may need a restart. Read first: the restore may end the login.
        self._membership: Membership | None = None
        #: The key or the file of the backup, when it is known.
        self.key = settings.choice.key or settings.choice.file

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings so far."""
        of_backup = (*self._lookup_warnings, *self._source.warnings)
        return tuple(dict.fromkeys((*of_backup, *self._warnings, *self._safety.warnings)))

    @property
    def safety_key(self) -> str:
        """The key of the safety backup, when it is complete. Also available if a later step fails."""
        return self._safety.key

    @property
    def submitted(self) -> bool:
        """Whether the submission has begun. There is never a second one."""
        return self._submission.begun

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()

    def release(self) -> None:
        """Revoke the login. A failure is a warning."""
        why = self._server.login.release(may_be_gone=self.submitted)
        if why:
            self._warn((f"the login token was not revoked: {why}",))

    # --- the first step -----------------------------------------------------------------------

    def prove(self) -> Proposal:
        """Verify the backup, then check the server. Changes nothing.

        Raises if the restore is impossible or not allowed: ConfigurationError, StorageError,
        VerificationError, LeaderError, LoginError, SnapshotNewerError, RestoreDeniedError, SafetyBackupError,
        OtherKeysError; InterruptedRunError.
        """
        if self._safety.is_incomplete:
            raise ConfigurationError(self._doing, "the safety backup's location and store do not match")
        clock = self._context.clock
        begun = clock.monotonic()
        backup = self._source.prove()
        took = clock.monotonic() - begun
        self.key = backup.stored.key
        place, cancellation = self._safety.place, self._context.cancellation

        def check_server() -> Proposal:
            proposal = propose(self._settings, backup, self._server, place, cancellation)
            restarts = standbys_serve_reads(proposal.leader) or proposal.of_other_nodes
            if restarts and len(proposal.members or ()) != 1:
                self._membership = read_membership(self._server.bao, proposal.leader, cancellation)
            return proposal

        proposal = self._server.retry(check_server)
        others = self._source.check_clusters(backup, proposal.leader.cluster_id)
        self._safety.check(proposal)
        proposal = replace(proposal, warnings=(*proposal.warnings, *others))
        self._warn(proposal.warnings)
        stale = None if ends_sealed(proposal) else self._find_stale(proposal, proposal.leader, proposal.nodes)
        # Only the proposal has these: later the server's answer counts.
        forecasts = (*slow_source(took), *([forecast(stale)] if stale else []))
        return replace(proposal, stale_standbys=stale, warnings=(*self.warnings, *forecasts))

    def _find_stale(
        self, proposal: Proposal, leader: Leader, nodes: tuple[Node, ...]
    ) -> StaleStandbys | None:
        """The nodes that need a restart. Warns instead if it is unknown whether there are any."""
        known, settings, bao = self._membership, self._settings, self._server.bao
        if known is None:
            return None
        if proposal.of_other_nodes:
            (found, last), unknown = find_every_node(bao, leader, nodes, known), IF_SEVERAL
        else:
            found, last, unknown = find_stale(bao, leader, nodes, known), None, IF_ANY
        if not found:
            self._warn(() if known.members else (unknown,))
            return None
        of_job = settings.namespace if settings.restore else ""
        return StaleStandbys(
            nodes=found,
            more=0 if known.members else None,
            unseal_with=unseal_with(proposal),
            namespace=namespace_of_servers([node.address for node in nodes], of_job),
            leader=last,
            product=proposal.leader.product,
        )

    # --- the second step ----------------------------------------------------------------------

    def carry_out(self, proposal: Proposal) -> CompletedRestore:
        """Execute the proposed restore.

        After RestoreSealedError and RestoreUnknownError, the server may have the backup's data. After all
        other errors, it still has its old data: further types of RestoreError, StorageError,
        VerificationError, LeaderError, LeaderLostError, LoginError, InterruptedRunError. `safety_key` is set
        whenever there is a safety backup.
        """
        if self.submitted:
            raise InternalError(self._doing, "this flow has submitted a snapshot already")
        if proposal.safety and not self.safety_key:
            self._safety.take(proposal)
        before = self._safety.snapshot()
        longest = self._server.retry_policy.settling(proposal.contents.meta.size)
        now = self._context.clock.now()
        neighbours = Neighbours(
            self._source.store, proposal.stored.key, self.safety_key, now, self._context.identities
        )
        try:
            submitted = self._submission.submit(proposal, watch_seconds=longest)
        except StoredDiffersError as error:
            raise self._source.explain(error) from error
        except RestoreRefusedError as error:
            raise explain_refusal(error, proposal.contents.inventory) from error.__cause__
        backup = StoredSnapshot(self._source.store, proposal.stored, self._context.identities)
        try:
            found = watch_until_known(
                f"restore {proposal.location} to {submitted.leader.address}",
                submitted,
                EvidenceGatherer(
                    submitted,
                    backup,
                    before,
                    neighbours=neighbours,
                    server=self._server,
                    context=self._context,
                ),
                self._server,
                self._context,
                longest=longest,
            )
        except RestoreSealedError:
            self._server.login.forget()
            raise
        except RestoreUnknownError:
            # No later check shows a former TLS key before a node is cut off.
            if (stale := proposal.stale_standbys) and stale.leader:
                self._warn((f"if the server has the backup: {forecast(stale)}",))
            raise
        self._warn(doubts(found.evidence))
        return self._done(proposal, found)

    def _done(self, proposal: Proposal, found: RestoreFinding) -> CompletedRestore:
        leader = found.sample.leader or found.sample.elsewhere
        assert leader is not None  # noqa: S101 - a settled one
        self._warn(absent_nodes(found.sample.nodes))
        self.release()
        contents, seal = proposal.contents, seal_afterwards(proposal)
        stale = self._find_stale(proposal, leader, found.sample.nodes)
        return CompletedRestore(
            namespace=self._settings.namespace,
            name=self._settings.name,
            key=proposal.stored.key,
            size=contents.size,
            sha256=contents.sha256,
            raft_index=contents.meta.index,
            raft_term=contents.meta.term,
            leader=leader,
            started=self._started,
            finished=self._context.clock.now(),
            safety_key=self.safety_key,
            evidence=found.evidence.text,
            next_steps=next_steps(
                found.sample,
                other_keys=proposal.other_keys,
                automatic=seal.automatic,
                other_seal=seal.type != proposal.seal.type,
                stale=stale,
                old_tls_key=proposal.of_other_nodes and seal.automatic,
            ),
            stale_standbys=stale,
            warnings=self.warnings,
        )

    def _warn(self, warnings: Iterable[str]) -> None:
        self._warnings = (*self._warnings, *warnings)
