// Ordinary integration tests, which know nothing of faults. The last three examine all data in the shop, including
// what earlier executions have left.
package tests

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"
)

func TestHealth(t *testing.T) {
	call[bool](t, "GET", "/health")
}

func TestCheckout(t *testing.T) {
	for i := 0; i < 4; i++ {
		call[int](t, "POST", "/checkout?cart="+unique("cart"))
		time.Sleep(thinkTime)
	}
}

func TestPriceChange(t *testing.T) {
	for i := 0; i < 2; i++ {
		product := unique("tea")
		for _, price := range []int{10, 12} {
			call[int](t, "POST", fmt.Sprintf("/set-price?product=%s&price=%d", product, price))
			expectPrice(t, product, price)
			time.Sleep(thinkTime)
		}
	}
}

func TestPricesAreCurrent(t *testing.T) {
	for _, product := range call[[]product](t, "GET", "/products") {
		expectPrice(t, product.Name, product.Price)
	}
}

func TestOneOrderPerCart(t *testing.T) {
	orders := map[string]int{}
	for _, order := range call[[]order](t, "GET", "/orders") {
		if first, ok := orders[order.Cart]; ok {
			t.Fatalf("%s has the orders %d and %d", order.Cart, first, order.ID)
		}
		orders[order.Cart] = order.ID
	}
}

func TestOrdersAreShipped(t *testing.T) {
	time.Sleep(thinkTime)
	for _, order := range call[[]order](t, "GET", "/orders") {
		if !order.Shipped {
			t.Fatalf("order %d of %s was not shipped", order.ID, order.Cart)
		}
	}
}

// thinkTime is the pause between two steps of a customer.
const thinkTime = 300 * time.Millisecond

type order struct {
	ID      int
	Cart    string
	Shipped bool
}

type product struct {
	Name  string
	Price int
}

func unique(prefix string) string {
	return prefix + time.Now().Format("-150405.000")
}

func expectPrice(t *testing.T, product string, price int) {
	t.Helper()
	if shown := call[int](t, "GET", "/price?product="+product); shown != price {
		t.Fatalf("%s costs %d, but the shop shows %d", product, price, shown)
	}
}

// call sends a request to the API, and returns the decoded response. Any error fails the test.
func call[T any](t *testing.T, method, path string) (result T) {
	t.Helper()
	request, err := http.NewRequest(method, os.Getenv("API_URL")+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Client{Timeout: 5 * time.Second}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(body, &result) != nil {
		t.Fatalf("%s %s: %s: %s", method, path, response.Status, body)
	}
	return result
}
