"""The base class of the numbered backup tests, which expect a CompletedProcess from each command."""
import tool_cases
from command_runner import as_completed_process


class BackupTest(tool_cases.BackupTest):
    def backup(self, *args, **options):
        path, finished = super().backup(*args, **options)
        return path, as_completed_process(finished)

    def restore(self, *args, **options):
        return as_completed_process(super().restore(*args, **options))
