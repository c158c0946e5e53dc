import org.codelibs.opensearch.runner.OpenSearchRunner;

/** One node of OpenSearch: Search FOLDER PORT. */
public class Search {
    public static void main(String[] arguments) throws InterruptedException {
        int port = Integer.parseInt(arguments[1]);
        var runner = new OpenSearchRunner();
        runner.setMaxHttpPort(port + 1);
        // By default a node joins any other that it finds from port 9300 up, such as that of another test.
        runner.onBuild((number, settings) -> settings.put("discovery.type", "single-node").put("transport.port", 0));
        runner.build(OpenSearchRunner.newConfigs().basePath(arguments[0]).numOfNode(1).baseHttpPort(port - 1).clusterName("interop"));
        Thread.currentThread().join();
    }
}
