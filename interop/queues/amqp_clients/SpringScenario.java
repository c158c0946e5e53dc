import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.AmqpRejectAndDontRequeueException;
import org.springframework.amqp.core.BindingBuilder;
import org.springframework.amqp.core.Message;
import org.springframework.amqp.core.MessageListener;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.core.QueueBuilder;
import org.springframework.amqp.core.TopicExchange;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.AbstractMessageListenerContainer;
import org.springframework.amqp.rabbit.listener.DirectMessageListenerContainer;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;
import org.springframework.amqp.rabbit.listener.adapter.MessageListenerAdapter;

/** Spring AMQP with a template on one URL and listeners on another. Prints `name: value` lines. */
public class SpringScenario {
    static final long TIMEOUT_MS = 120_000;
    static final BlockingQueue<Object> seen = new LinkedBlockingQueue<>();
    static CachingConnectionFactory sending, listening;
    static RabbitAdmin admin;
    static RabbitTemplate template;

    public static class Upper {
        public String handleMessage(String text) {
            return text.toUpperCase();
        }
    }

    public static void main(String[] urls) {
        try {
            sending = new CachingConnectionFactory(java.net.URI.create(urls[0]));
            sending.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
            sending.setPublisherReturns(true);
            listening = new CachingConnectionFactory(java.net.URI.create(urls[1]));
            admin = new RabbitAdmin(sending);
            template = new RabbitTemplate(sending);
            listeners();
            requeue();
            deadLetters();
            requestReply();
            confirms();
            transactions();
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static void fact(String name, Object value) {
        System.out.println(name + ": " + value);
    }

    static String text(Message message) {
        return new String(message.getBody(), StandardCharsets.UTF_8);
    }

    static List<Object> take(int count) throws InterruptedException {
        List<Object> taken = new ArrayList<>();
        for (Object next; taken.size() < count && (next = seen.poll(TIMEOUT_MS, TimeUnit.MILLISECONDS)) != null; ) {
            taken.add(next);
        }
        return taken;
    }

    static String declare(Queue queue) {
        return admin.declareQueue(queue);
    }

    static <C extends AbstractMessageListenerContainer> C listen(C container, String queue, MessageListener listener) {
        container.setQueueNames(queue);
        container.setMessageListener(listener);
        container.setShutdownTimeout(TIMEOUT_MS);
        container.afterPropertiesSet();
        container.start();
        return container;
    }

    static SimpleMessageListenerContainer listen(String queue, MessageListener listener) {
        return listen(new SimpleMessageListenerContainer(listening), queue, listener);
    }

    static void listeners() throws Exception {
        Queue queue = QueueBuilder.durable("spring.orders").build();
        TopicExchange exchange = new TopicExchange("spring.events");
        declare(queue);
        admin.declareExchange(exchange);
        admin.declareBinding(BindingBuilder.bind(queue).to(exchange).with("order.*"));
        SimpleMessageListenerContainer batched = new SimpleMessageListenerContainer(listening);
        batched.setBatchSize(10);
        for (var container : List.of(batched, new DirectMessageListenerContainer(listening))) {
            listen(container, queue.getName(), message -> seen.add(text(message)));
            for (int number = 0; number < 1000; number++) {
                template.convertAndSend("spring.events", number % 2 == 0 ? "order.new" : "invoice.new", "" + number);
            }
            String name = container.getClass().getSimpleName();
            fact(name + " distinct messages", new TreeSet<>(take(500)).size());
            container.stop();
            fact(name + " leaves", seen.size() + " " + template.receive(queue.getName()));
        }
    }

    static void requeue() throws Exception {
        String queue = declare(new Queue("spring.requeue"));
        var container = listen(queue, message -> {
            boolean again = message.getMessageProperties().isRedelivered();
            seen.add(text(message) + " " + again);
            if (!again) throw new IllegalStateException("try again");
        });
        template.convertAndSend(queue, "job");
        fact("an exception requeues", take(2));
        container.stop();
    }

    static void deadLetters() throws Exception {
        String dead = declare(new Queue("spring.dead"));
        String rejecting = declare(QueueBuilder.durable("spring.rejecting").deadLetterExchange("").deadLetterRoutingKey(dead).build());
        String limited = declare(QueueBuilder.durable("spring.limited").quorum().deliveryLimit(2).deadLetterExchange("").deadLetterRoutingKey(dead).build());
        for (String queue : List.of(rejecting, limited)) {
            var container = listen(queue, message -> {
                seen.add("attempt");
                throw queue.equals(limited) ? new IllegalStateException("poison") : new AmqpRejectAndDontRequeueException("invalid");
            });
            template.convertAndSend(queue, "bad");
            Message letter = template.receive(dead, TIMEOUT_MS);
            container.stop();
            fact(queue + " attempts", take(seen.size()).size());
            // Applications cast these values, so their classes count.
            Map<String, String> death = new TreeMap<>();
            letter.getMessageProperties().getXDeathHeader().get(0).forEach((name, value) ->
                death.put(name, value.getClass().getSimpleName() + (name.equals("time") ? "" : " " + value)));
            fact(queue + " x-death", death);
        }
    }

    static void requestReply() {
        String queue = declare(new Queue("spring.upper"));
        var container = listen(queue, new MessageListenerAdapter(new Upper()));
        for (String mode : List.of("direct reply-to", "direct reply-to without a container", "temporary queues")) {
            RabbitTemplate caller = new RabbitTemplate(sending);
            caller.setReplyTimeout(TIMEOUT_MS);
            caller.setUseDirectReplyToContainer(mode.equals("direct reply-to"));
            caller.setUseTemporaryReplyQueues(mode.equals("temporary queues"));
            List<Object> replies = new ArrayList<>();
            for (String word : List.of("a", "b", "c")) replies.add(caller.convertSendAndReceive(queue, word));
            fact("sendAndReceive with " + mode, replies);
            caller.stop();
        }
        container.stop();
    }

    static void confirms() throws Exception {
        RabbitTemplate mandatory = new RabbitTemplate(sending);
        mandatory.setMandatory(true);
        for (String key : List.of(declare(new Queue("spring.confirms")), "spring.nowhere")) {
            CorrelationData sent = new CorrelationData();
            mandatory.convertAndSend("", key, "text", sent);
            boolean confirmed = sent.getFuture().get(TIMEOUT_MS, TimeUnit.MILLISECONDS).ack();
            fact("confirm for " + key, confirmed + " " + (sent.getReturned() == null ? "routed" : sent.getReturned().getReplyText()));
        }
        fact("depth", admin.getQueueInfo("spring.confirms").getMessageCount());
        fact("purged", admin.purgeQueue("spring.confirms"));
        fact("missing queue", admin.getQueueInfo("spring.nowhere"));
    }

    /** The listener's publish is rolled back with its first attempt, and committed with the second. */
    static void transactions() {
        String input = declare(new Queue("spring.tx.in")), output = declare(new Queue("spring.tx.out"));
        RabbitTemplate transacted = new RabbitTemplate(listening);
        transacted.setChannelTransacted(true);
        SimpleMessageListenerContainer container = new SimpleMessageListenerContainer(listening);
        container.setChannelTransacted(true);
        listen(container, input, message -> {
            boolean again = message.getMessageProperties().isRedelivered();
            transacted.convertAndSend(output, again ? "second attempt" : "first attempt");
            if (!again) throw new IllegalStateException("roll back");
        });
        template.convertAndSend(input, "job");
        fact("transacted listener", template.receiveAndConvert(output, TIMEOUT_MS));
        container.stop();
        fact("transacted listener leaves", template.receive(input) + " " + template.receive(output));
    }
}
