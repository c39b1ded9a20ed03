// Holdfast from Java 25, with the standard library alone: a call that retries safely, a counter, and a
// worker for the queue of docs/recipes/job-queue.md. Copy what you need.
//
//     java Holdfast.java count KEY [TIMES]
//     java Holdfast.java work
//
// docs/clients/go-and-java.md lists the environment variables.

import static java.nio.charset.StandardCharsets.UTF_8;

import module java.base;
import module java.net.http;

/** A client, which is safe for concurrent use. */
public final class Holdfast {
    private static final Duration ATTEMPT_TIMEOUT = Duration.ofSeconds(5); // for one node, which may hang
    private static final Duration CALL_TIMEOUT = Duration.ofSeconds(30); // no attempt starts after this
    private static final Duration RETRY_DELAY = Duration.ofMillis(200);
    private static final Duration POP_WAIT = Duration.ofSeconds(10);
    // A claim is not renewed, so this must be longer than the slowest job.
    private static final String CLAIM_TTL = "1m";
    private static final int MAX_JOB_ATTEMPTS = 3;

    /** No node served a request in time. The write may still be applied. */
    public static final class UnavailableException extends IOException {
        private static final long serialVersionUID = 1;

        UnavailableException(String lastFailure) {
            super("no node served the request in time, and its outcome is unknown: " + lastFailure);
        }
    }

    private final List<String> nodes;
    private final String token;
    private final HttpClient http;
    private volatile int preferred; // the index of the node that answered last
    // Idempotency keys whose stored responses the cluster may free.
    private final Queue<String> finished = new ArrayBlockingQueue<>(1024);

    /** Takes its settings from the environment. */
    public Holdfast() throws IOException, GeneralSecurityException {
        var tokenFile = setting("HOLDFAST_TOKEN_FILE", "");
        token = tokenFile.isEmpty() ? "" : Files.readString(Path.of(tokenFile)).strip();
        var local = "http://localhost:8001,http://localhost:8002,http://localhost:8003";
        nodes = new ArrayList<>();
        var scheme = "http";
        for (var entry : setting("HOLDFAST_ENDPOINTS", local).split(",", -1)) {
            var node = entry.contains("://") ? entry : scheme + "://" + entry;
            scheme = node.substring(0, node.indexOf("://"));
            nodes.add(node);
            if (!node.matches("https?://[^/\\s]+:\\d+")) {
                throw new IOException("each of HOLDFAST_ENDPOINTS needs a host and a port, as in https://db1:8001,db2:8001");
            }
            if (!token.isEmpty() && !node.startsWith("https:")) {
                throw new IOException("a token needs https:// in HOLDFAST_ENDPOINTS");
            }
        }
        var authority = setting("HOLDFAST_CACERT", "");
        http = HttpClient.newBuilder()
                .version(HttpClient.Version.HTTP_1_1)
                .sslContext(authority.isEmpty() ? SSLContext.getDefault() : trusting(Path.of(authority)))
                .build();
    }

    private static String setting(String name, String fallback) {
        var value = System.getenv(name);
        return value == null || value.isEmpty() ? fallback : value;
    }

    private static SSLContext trusting(Path authority) throws IOException, GeneralSecurityException {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var file = Files.newInputStream(authority)) {
            for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(file)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
        }
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context;
    }

    /**
     * Posts a request to /batch or /txn, where it may wait for up to {@code wait}. Tries the nodes in
     * turn. All attempts have the same idempotency key, so the cluster applies at most one of them.
     */
    public Map<?, ?> call(String path, Duration wait, Map<String, ?> body) throws IOException, InterruptedException {
        var target = wait.isZero() ? path : path + "?wait=" + wait.toMillis() + "ms";
        var key = UUID.randomUUID().toString();
        var request = request(key).POST(HttpRequest.BodyPublishers.ofString(Json.write(body)));
        long deadline = System.nanoTime() + wait.plus(CALL_TIMEOUT).toNanos();
        int first = preferred;
        for (int attempt = 0; ; attempt++) {
            int node = (first + attempt) % nodes.size();
            var answer = post(request.uri(URI.create(nodes.get(node) + target)).build(), wait.plus(ATTEMPT_TIMEOUT));
            if (Set.of(0, 429, 503, 504).contains(answer.status())) {
                if (System.nanoTime() - deadline > 0) {
                    throw new UnavailableException(answer.text());
                }
                Thread.sleep(RETRY_DELAY);
                continue;
            }
            preferred = node;
            // After a retry the key must stay, because an earlier attempt may still be in flight.
            if (attempt == 0) {
                finished.offer(key);
            }
            if (answer.status() != 200) {
                throw new IOException("status " + answer.status() + ": " + answer.text());
            }
            return (Map<?, ?>) Json.read(answer.text());
        }
    }

    /** The request also frees the response of an earlier call, because the cluster stores only so many. */
    private HttpRequest.Builder request(String idempotencyKey) {
        var request = HttpRequest.newBuilder()
                .header("Content-Type", "application/json")
                .header("Idempotency-Key", idempotencyKey);
        if (!token.isEmpty()) {
            request.header("Authorization", "Bearer " + token);
        }
        if (finished.poll() instanceof String key) {
            request.header("Idempotency-Done", key);
        }
        return request;
    }

    /** The status is 0 if no whole response has arrived, and the text then says why. */
    private record Answer(int status, String text) {}

    /** Makes one attempt. HttpRequest's own timeout would not cover the response's body. */
    private Answer post(HttpRequest request, Duration timeout) throws InterruptedException {
        var pending = http.sendAsync(request, HttpResponse.BodyHandlers.ofString());
        try {
            var response = pending.get(timeout.toMillis(), TimeUnit.MILLISECONDS);
            return new Answer(response.statusCode(), response.body().strip());
        } catch (ExecutionException | TimeoutException failure) {
            return new Answer(0, request.uri() + ": " + Objects.requireNonNullElse(failure.getCause(), failure));
        } finally {
            pending.cancel(true);
        }
    }

    private static Map<?, ?> firstResult(Map<?, ?> response) {
        return (Map<?, ?>) ((List<?>) response.get("results")).getFirst();
    }

    /** Adds to a counter, and returns its new value. Concurrent additions never conflict. */
    public long add(String key, long by) throws IOException, InterruptedException {
        var add = Map.of("type", "add", "key", key, "by", Long.toString(by));
        var response = call("/batch", Duration.ZERO, Map.of("operations", List.of(add)));
        return Long.parseLong((String) firstResult(response).get("value"));
    }

    /** Returns whether the job has succeeded. It must be safe to repeat. */
    private static boolean work(byte[] job) throws IOException, InterruptedException {
        var text = new String(job, UTF_8);
        IO.println("working on " + text);
        Thread.sleep(1000); // stands for the real work
        return !text.equals("broken");
    }

    /** Waits for a job, claims it, runs it, and records the outcome if the claim still exists. */
    private void runNextJob() throws IOException, InterruptedException {
        var pop = Map.of("type", "pop", "prefix", "jobs/", "to", "claims/", "ttl", CLAIM_TTL);
        var job = firstResult(call("/batch", POP_WAIT, Map.of("operations", List.of(pop))));
        if (!(job.get("claim") instanceof String claim && job.get("key") instanceof String key)) {
            return;
        }
        byte[] value = job.get("value") instanceof String text
                ? text.getBytes(UTF_8)
                : Base64.getDecoder().decode((String) job.get("value_b64"));
        var attempts = "attempts/" + key;

        // Count the attempt first, because a worker that dies cannot count it afterwards.
        var counted = ifClaimed(job, List.of(Map.of("type", "add", "key", attempts)));
        if (!(Boolean) counted.get("succeeded")) {
            return;
        }
        int attempt = Integer.parseInt((String) firstResult(counted).get("value"));
        var outcome = attempt <= MAX_JOB_ATTEMPTS && work(value) ? "done" : "failed";
        List<?> steps = List.of(
                Map.of("type", "delete", "key", key),
                Map.of("type", "delete", "key", claim),
                Map.of("type", "delete", "key", attempts),
                Map.of("type", "set", "key", outcome + "/" + key, "value_b64", value));
        if (outcome.equals("failed") && attempt < MAX_JOB_ATTEMPTS) {
            outcome = "delayed";
            steps = List.of(Map.of("type", "set", "key", claim, "value", "", "ttl", Math.powExact(5, attempt) + "s"));
        }
        boolean recorded = (Boolean) ifClaimed(job, steps).get("succeeded");
        IO.println((recorded ? outcome : "lost the claim") + ": " + new String(value, UTF_8));
    }

    private Map<?, ?> ifClaimed(Map<?, ?> job, List<?> steps) throws IOException, InterruptedException {
        var claimed = Map.of("key", job.get("claim"), "revision", job.get("claim_revision"));
        return call("/txn", Duration.ZERO, Map.of("if", List.of(claimed), "then", steps));
    }

    private void run(String[] args) throws IOException, InterruptedException {
        if (args.length == 1 && args[0].equals("work")) {
            while (true) {
                try {
                    runNextJob();
                } catch (UnavailableException failure) {
                    System.err.println("starting again: " + failure.getMessage());
                }
            }
        } else if ((args.length == 2 || args.length == 3) && args[0].equals("count")) {
            for (int left = args.length == 3 ? Integer.parseInt(args[2]) : 1; left > 0; left--) {
                IO.println(add(args[1], 1));
            }
        } else {
            throw new IllegalArgumentException("usage: count KEY [TIMES] | work");
        }
    }

    static void main(String[] args) throws InterruptedException {
        try {
            new Holdfast().run(args);
        } catch (IOException | GeneralSecurityException | IllegalArgumentException failure) {
            System.err.println(failure);
            System.exit(1);
        }
    }

    /** Java has no JSON library, so use yours instead. This one trusts the nodes to send valid JSON. */
    private static final class Json {
        // Commas and colons carry no information in valid JSON, so they are not tokens.
        private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[-+.\\w]+|[\\[\\]{}]");
        private static final Pattern ESCAPE = Pattern.compile("\\\\u(....)|\\\\(.)");
        private static final Pattern NEEDS_ESCAPE = Pattern.compile("[\"\\\\\\x00-\\x1f]");

        static String write(Object value) {
            return switch (value) {
                case Map<?, ?> map -> map.entrySet().stream()
                        .map(member -> write(member.getKey()) + ":" + write(member.getValue()))
                        .collect(Collectors.joining(",", "{", "}"));
                case List<?> list -> list.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
                case byte[] bytes -> write(Base64.getEncoder().encodeToString(bytes));
                case String text -> '"' + NEEDS_ESCAPE.matcher(text).replaceAll(Json::escape) + '"';
                default -> value.toString();
            };
        }

        static Object read(String text) {
            var tokens = TOKEN.matcher(text).results().map(MatchResult::group).iterator();
            return read(tokens.next(), tokens);
        }

        private static Object read(String token, Iterator<String> rest) {
            return switch (token.charAt(0)) {
                case '{' -> {
                    var map = new HashMap<Object, Object>();
                    for (var name = rest.next(); !name.equals("}"); name = rest.next()) {
                        map.put(read(name, rest), read(rest.next(), rest));
                    }
                    yield map;
                }
                case '[' -> {
                    var list = new ArrayList<Object>();
                    for (var item = rest.next(); !item.equals("]"); item = rest.next()) {
                        list.add(read(item, rest));
                    }
                    yield list;
                }
                case '"' -> ESCAPE.matcher(token.substring(1, token.length() - 1)).replaceAll(Json::unescape);
                case 't', 'f' -> Boolean.valueOf(token);
                case 'n' -> null;
                default -> new BigDecimal(token);
            };
        }

        private static String escape(MatchResult found) {
            return Matcher.quoteReplacement("\\u%04x".formatted((int) found.group().charAt(0)));
        }

        private static String unescape(MatchResult found) {
            int character = found.group(1) != null
                    ? Integer.parseInt(found.group(1), 16)
                    : "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(found.group(2)));
            return Matcher.quoteReplacement(Character.toString(character));
        }
    }
}
