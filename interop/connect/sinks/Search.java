import org.codelibs.opensearch.runner.OpenSearchRunner;

/** One node of OpenSearch: Search FOLDER PORT. */
public class Search {
    public static void main(String[] arguments) throws InterruptedException {
        int port = Integer.parseInt(arguments[1]);
        var runner = new OpenSearchRunner();
        runner.setMaxHttpPort(port + 1);
        runner.build(OpenSearchRunner.newConfigs().basePath(arguments[0]).numOfNode(1).baseHttpPort(port - 1).clusterName("interop"));
        Thread.currentThread().join();
    }
}
