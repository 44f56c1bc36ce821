"""A TCP relay that loses a chosen request or its response."""
from tcp_relay import Disconnect, TcpRelay


class LossyRelay(TcpRelay):
    """Each method below watches for the requests that begin with the text `start`, and replaces the previous
    method's fault. `count` is the number of such requests since then. Only the first request is affected."""

    def __init__(self, target_port):
        self.count_requests(None)
        super().__init__(target_port)

    def count_requests(self, start):
        """Loses nothing."""
        self._watch(start, loses=None)

    def lose_request(self, start):
        """Closes the connection as soon as the request begins to arrive."""
        self._watch(start, loses="request")

    def lose_response(self, start, meanwhile=lambda: None, instead=b""):
        """When the response arrives, calls meanwhile(), sends `instead`, and closes the connection."""
        self._meanwhile, self._instead = meanwhile, instead
        self._watch(start, loses="response")

    def _watch(self, start, loses):
        self.count, self._loses, self._start = 0, loses, start

    def on_request(self, connection, data):
        if self._start and data.startswith(self._start.encode()):
            self.count += 1
            connection.note = self._loses if self.count == 1 else None
        if connection.note == "request":
            raise Disconnect
        return data

    def on_response(self, connection, data):
        if connection.note == "response":
            self._meanwhile()
            connection.respond_and_close(self._instead)
        return data
